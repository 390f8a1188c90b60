"""The thresholds by which ``zoo.predict`` turns the outputs of a model's networks into points."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, fields
from numbers import Real
from typing import Any

from registry.errors import did_you_mean

THRESHOLDS_KEY = "predict_thresholds"  # the argument of a pipeline that takes them
# Their rules were deleted. Stored files are read without them; never give one a new meaning.
DELETED_THRESHOLDS = frozenset({"check_interval"})

# These limits keep the values of a downloaded package from dividing by zero or filling the memory.
MAX_ZOOMS, MAX_FRAMES, MAX_FLOW_INTERVAL = 32, 16384, 64
RANGES: dict[str, tuple[float, float]] = {
    "high_instance_score": (0.001, 1),
    "clear_zoom_score": (0, 1),
    "chunk_frames": (1, 1024),
    "max_chunk_megapixels": (0, 256),
    "follow_chunk_factor": (1, 16),
    "num_spare_detections": (0, 1000),
    "max_faint_frames": (0, MAX_FRAMES),
    "flow_interval": (1, MAX_FLOW_INTERVAL),
    "flow_side": (16, 512),
    "peak_radius": (0, 0.5),
    "min_step_px": (0.001, 1000),
    "free_steps": (0.001, 1000),
    "decode_frames_behind": (0, MAX_FRAMES),
    "decode_frames_ahead": (0, MAX_FRAMES),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class PredictThresholds:
    """The settings of detection, following, zoom and decoding; a package stores all of them.

    ``pipelines/ensemble`` takes them by name in ``predict_thresholds``. Distances and shifts are in
    sides of an animal's crop, unless a unit is given.

    Attributes:
        min_instance_score: a detection with a lower score is no animal.
        min_expected_score: the same, while fewer than the given number of animals are found.
        min_relative_score: a detection below ``high_instance_score`` also needs this share of the
            best score in its frame, both before and after its pose has been rated. That spares a
            slow network the crops of clutter.
        high_instance_score: a detection with this score certainly is an animal.
        min_presence: an instance with a lower score is faint. It counts only if it continues a
            clear one in a video, or touches one in an image, whatever number of animals is given.
        clear_keypoint_score: an instance is also clear if its keypoints have this mean score.
            None turns that off.
        scenery_tolerance: in a video, a detection is an object if its place looks the same, within
            so many grey levels, while all animals are elsewhere. 0 turns that off.
        max_faint_frames: for which a faint instance continues a clear one, unless it ends in one.
        fallback_score_ratio: in a frame without a clear instance, the keypoints are looked for in
            a wider view. They count if their mean score is this share of the model's
            ``min_mean_score``. 0 turns that off.
        min_pose_distance: two crops whose poses are nearer than this show the same animal.
        min_point_distance: two points that are nearer than this are on the same part of a body.
        chunk_frames: the length of the chunks of a video, which are processed independently.
        max_chunk_megapixels: large frames come in shorter chunks, of at most this size.
        follow_chunk_factor: multiplies the chunk length for several animals, since a hidden animal
            is only recovered within a chunk.
        bilinear_crops: whether a crop is shrunk by halving and bilinear interpolation, which is
            several times as fast as averaging by area.
        tta_skip_confidence: in a video, test-time augmentation is skipped above this confidence.
        tta_rotation_step: below it, every so many of the rotations are tried; 2 is a half turn.
        keyframe_min_score: a single animal's crop is interpolated only between such detections.
        keyframe_max_shift: it is interpolated only if it moves less between two keyframes.
        keyframe_score_ratio: the detector runs after all if the keypoints of an interpolated crop
            score at most this share of those in the keyframes.
        flow_interval: in a video, the networks see at least every so many frames, and optical flow
            carries the points through the others. At 1, they see all. ``predict`` can override it.
        flow_side: the side in pixels to which an animal's crop is resized for the flow.
        max_flow_error: a point is missed if the flow carries it further than this from where the
            networks find it in the next keyframe, or in the one before.
        max_flow_misses: if a larger share of the points is missed, each weighted by its score, the
            networks also see the frame in the middle.
        detection_interval: frames between two detections, while several animals are stable.
        max_shift: the largest move of an animal from one frame to the next.
        max_stable_shift: the largest move of an animal that is followed without the detector.
        doubtful_score_ratio: a pose is checked if its score falls to this share of the last one.
        lost_score_ratio: an animal is lost if its score falls to this share.
        continuity_bonus: multiplies the score of a detection that continues a pose.
        followed_score: the score of an instance that is followed but not detected.
        num_spare_detections: detections that are tried beyond the number of missing animals.
        zooms: the sizes of the animals, relative to those of training, that are tried.
        near_zooms: those that are tried if the score is already sufficient without a zoom.
        smaller_zooms: tried in turn, for as long as the smallest zoom so far is the best.
        larger_zooms: the same for the largest.
        zoom_frame_interval: the zooms are tried on six frames of a video, but on at most one in so
            many. That spares a slow network most of the search in a short clip.
        clear_zoom_score: if the frames have this score without a zoom, ``zooms`` are not tried. A
            detector for any size then only measures the zoom on its crops. Up to 1, it also spares
            a video that search if the measured zoom has this score, or if the detector is sure of
            a size near the usual one and the pose has ``min_mean_score``.
        min_keypoint_score: a keypoint with a lower score is left out, as with ``min_score``.
        same_crop_distance: crops of two zooms count as one if their centres and their sides differ
            by less. That spares passes of a slow network.
        max_worse_zooms: ``zooms`` are tried from the largest on. Once one is good enough, the
            search ends after so many worse ones.
        own_zoom_score_ratio: an image of a folder gets a search of its own if its score is below
            this share of the model's ``min_mean_score``.
        min_zoom_gain: the factor by which a zoom must raise the score to be chosen.
        min_near_zoom_gain: what a near zoom must add to the score. It must also halve its gap to 1.
        min_zoom_score_ratio: no zoom is chosen below this share of the model's ``min_mean_score``.
        measured_zoom_ratio: the zoom that is measured on the crops needs this share of the best
            score.
        max_sequence_step: images are tracked as a sequence if most poses move less than this.
        peak_radius: the radius of one mode of a heatmap, as a share of the heatmap's side.
        min_peak_ratio: a peak below this share of the first one's score never replaces it.
        min_step_px: the least typical step of a keypoint in pixels, for one that is at rest.
        free_steps: a move of up to this many typical steps costs nothing in decoding over time.
        tail_exponent: the probability of a longer move falls with this power of its length.
        max_move_cost: in nats; after a cut or an occlusion, a point can be anywhere.
        decode_frames: a video is decoded in steps of this many frames.
        decode_frames_behind: the earlier frames that each step has in view.
        decode_frames_ahead: the later frames that each step has in view.

    Raises:
        ValueError: a value is out of range, or of the wrong type.
    """

    min_instance_score: float = 0.25
    min_expected_score: float = 0.15
    high_instance_score: float = 0.6
    min_presence: float = 0.25
    clear_keypoint_score: float | None = None
    scenery_tolerance: float = 0.0
    max_faint_frames: int = 8
    fallback_score_ratio: float = 0.0
    min_pose_distance: float = 0.1
    min_point_distance: float = 0.04
    chunk_frames: int = 16
    max_chunk_megapixels: float = 2**23 / 1e6
    follow_chunk_factor: int = 3
    bilinear_crops: bool = False
    tta_skip_confidence: float = 0.8
    tta_rotation_step: int = 1

    keyframe_min_score: float = 0.4
    keyframe_max_shift: float = 0.3
    keyframe_score_ratio: float = 0.9

    detection_interval: int = 4
    max_shift: float = 0.3
    max_stable_shift: float = 0.08
    doubtful_score_ratio: float = 0.8
    lost_score_ratio: float = 0.3
    continuity_bonus: float = 1.5
    followed_score: float = 0.24
    num_spare_detections: int = 2

    zooms: tuple[float, ...] = (0.35, 0.5, 0.7, 1.4, 2.0, 2.8, 4.0)
    near_zooms: tuple[float, ...] = (0.7, 1.4)
    smaller_zooms: tuple[float, ...] = (0.25,)
    larger_zooms: tuple[float, ...] = (5.6, 8.0, 11.0)
    same_crop_distance: float = 0.0
    max_worse_zooms: int = MAX_ZOOMS
    own_zoom_score_ratio: float = 1.0
    min_zoom_gain: float = 1.3
    min_near_zoom_gain: float = 0.02
    min_zoom_score_ratio: float = 1 / 3
    measured_zoom_ratio: float = 0.95

    max_sequence_step: float = 0.4

    peak_radius: float = 0.05
    min_peak_ratio: float = 0.05
    min_step_px: float = 1.0
    free_steps: float = 2.0
    tail_exponent: float = 3.0
    max_move_cost: float = 5.0
    decode_frames: int = 32
    decode_frames_behind: int = 128
    decode_frames_ahead: int = 32

    min_relative_score: float = 0.0
    flow_interval: int = 1
    flow_side: int = 128
    max_flow_error: float = 0.06
    max_flow_misses: float = 0.3
    zoom_frame_interval: int = 1
    clear_zoom_score: float | None = None
    min_keypoint_score: float = 0.0

    def __post_init__(self) -> None:
        for item in fields(self):
            name, value = item.name, getattr(self, item.name)
            if isinstance(item.default, tuple):
                expected = f"a list of at most {MAX_ZOOMS} numbers from 0.01 to 100"
                is_valid = isinstance(value, (list, tuple)) and len(value) <= MAX_ZOOMS
                if is_valid := is_valid and all(_is_within(each, 0.01, 100) for each in value):
                    object.__setattr__(self, name, tuple(value))
            elif isinstance(item.default, bool):
                expected, is_valid = "true or false", isinstance(value, bool)
            else:
                is_whole = isinstance(item.default, int)
                least, most = RANGES.get(name, (1, MAX_FRAMES) if is_whole else (0, 1000))
                expected = f"a {'whole ' * is_whole}number from {least} to {most}"
                is_valid = _is_within(value, least, most) and (type(value) is int or not is_whole)
                if item.default is None:
                    expected += ", or None"
                    is_valid = is_valid or value is None
            if not is_valid:
                raise ValueError(f"predict_thresholds.{name} must be {expected}, not {value!r}.")

    @classmethod
    def from_mapping(cls, values: Mapping[str, Any] | None) -> PredictThresholds:
        """Return the defaults with these values in their place.

        Raises:
            ValueError: a name is unknown, or a value is invalid.
        """
        names = [item.name for item in fields(cls)]
        for name in values or ():
            if name in DELETED_THRESHOLDS:
                raise ValueError(f"predict_thresholds.{name} no longer exists. Leave it out.")
            if name not in names:
                raise ValueError(f"predict_thresholds has no '{name}'.{did_you_mean(name, names)}")
        return cls(**values or {})

    def changed(self) -> dict[str, Any]:
        """Return the values that differ from the defaults, by name."""
        values = ((item, getattr(self, item.name)) for item in fields(self))
        return {item.name: value for item, value in values if value != item.default}


def spell_out_thresholds(values: Any) -> Any:
    """Return a pipeline's argument with all defaults added; building it checks the values."""
    if values is not None and not isinstance(values, Mapping):
        return values
    return {**asdict(DEFAULT_THRESHOLDS), **(values or {})}


def _is_within(value: Any, least: float, most: float) -> bool:
    return isinstance(value, Real) and not isinstance(value, bool) and least <= float(value) <= most


DEFAULT_THRESHOLDS = PredictThresholds()
