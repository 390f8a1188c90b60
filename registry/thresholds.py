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
MAX_ZOOMS = 32
MAX_FRAMES = 16384
MAX_FLOW_INTERVAL = 64
RANGES: dict[str, tuple[float, float]] = {
    "high_instance_score": (0.001, 1),
    "clear_keypoint_score": (0, 1),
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

    ``pipelines/ensemble`` takes them by name in ``predict_thresholds``. Distances are fractions of
    the side of an instance's crop, unless a unit is given. A *zoom* is the size of the subjects
    relative to those of the training frames. The *zoom score* of a frame is the mean keypoint score
    of its best detection, reduced if the detection score is below ``high_instance_score``.

    Attributes:
        min_instance_score: minimum detection score of an instance.
        min_expected_score: minimum detection score while fewer instances are found than the user
            has asked for.
        min_relative_score: minimum score as a fraction of the best one in the frame, for detections
            below ``high_instance_score``. It is applied before and after pose estimation, and saves
            passes on clutter.
        high_instance_score: detection score from which an instance counts as certain.
        min_presence: instance score below which an instance is *faint*. A faint instance is kept
            only if it continues a confident one in a video, or touches one in an image, even if the
            number of individuals is given.
        clear_keypoint_score: mean keypoint score from which an instance is confident whatever its
            detection score. None turns this off.
        scenery_tolerance: in grey levels. A detection in a video is rejected as background if its
            patch matches, within this tolerance, a frame in which all animals are elsewhere.
            0 turns this off.
        max_faint_frames: number of frames for which a faint instance may continue a confident one.
            There is no limit between two confident instances.
        fallback_score_ratio: in a frame without a confident instance, the pose network runs on a
            wider crop. Its pose is kept if the mean keypoint score reaches this fraction of the
            model's ``min_mean_score``. 0 turns this off.
        min_pose_distance: median keypoint distance below which two poses are duplicates.
        min_point_distance: distance below which two keypoints lie on the same body part.
        chunk_frames: length of the chunks of a video, which are processed independently.
        max_chunk_megapixels: maximum size of a chunk, which shortens the chunks of large frames.
        follow_chunk_factor: multiplies the chunk length for several animals, since an occluded
            animal is only recovered within a chunk.
        bilinear_crops: whether crops are downsampled by repeated halving and bilinear
            interpolation, which is several times as fast as area interpolation.
        tta_skip_confidence: confidence from which test-time augmentation is skipped in a video.
        tta_rotation_step: stride through the test-time rotations for the other crops of a video.
            With four rotations, 2 adds only the one by 180 degrees.
        keyframe_min_score: minimum detection score in two keyframes for the crop of a single animal
            to be interpolated between them, instead of running the detector.
        keyframe_max_shift: maximum displacement between these keyframes.
        keyframe_score_ratio: the detector runs on an interpolated frame after all if the mean
            keypoint score is at most this fraction of that in the keyframes.
        flow_interval: maximum number of frames between two keyframes of a video. The networks run
            on keyframes, and optical flow propagates the keypoints between them. At 1, every frame
            is a keyframe. ``predict`` can override it.
        flow_side: side in pixels to which a crop is resized for the optical flow.
        max_flow_error: maximum distance between a propagated keypoint and the network's estimate in
            the next or the previous keyframe.
        max_flow_misses: maximum fraction of keypoints, weighted by score, that may exceed
            ``max_flow_error``. Above it, the frame in the middle becomes a keyframe.
        detection_interval: frames between two runs of the detector while several animals are
            followed and all are stable.
        max_shift: maximum displacement of an animal between consecutive frames.
        max_stable_shift: maximum displacement for an animal to be followed without the detector.
        doubtful_score_ratio: a followed pose is estimated again without the previous one if its
            mean score falls below this fraction of the previous frame's.
        lost_score_ratio: a followed animal is lost if its mean score falls below this fraction.
        continuity_bonus: multiplies the score of a detection that continues a followed pose.
        followed_score: score assigned to an instance that is followed but not detected.
        num_spare_detections: detections that are tried in addition to one per missing animal.
        zooms: candidates of the zoom search.
        near_zooms: the only candidates if the zoom score at 1 already reaches ``min_mean_score``
            and the detector was trained for one size.
        smaller_zooms: further candidates if the smallest of ``zooms`` is best. They are tried in
            order until the score stops rising.
        larger_zooms: further candidates if the largest of ``zooms`` is best, tried likewise.
        zoom_frame_interval: the zoom search samples six frames of a video, but at most one per this
            many frames, which saves passes in a short clip.
        clear_zoom_score: zoom score at 1 from which ``zooms`` are not tried; a detector for any
            size then only measures the zoom from its boxes. In a video, the search is also skipped
            if the measured zoom reaches this score, or if confident detections have nearly the
            usual size and their poses reach ``min_mean_score``. None turns all of this off.
        min_keypoint_score: keypoints with a lower score are left out, as with ``min_score``.
        same_crop_distance: crops at two zooms share one pass of the network if their centres and
            their sides differ by at most this distance.
        max_worse_zooms: patience of the search, which tries ``zooms`` in descending order. Once a
            zoom reaches ``min_mean_score``, the search stops after this many worse candidates.
        own_zoom_score_ratio: an image in a folder gets its own zoom search if its zoom score is
            below this fraction of ``min_mean_score``.
        min_zoom_gain: factor by which a zoom must raise the score to replace 1, for a detector that
            was trained for one size.
        min_near_zoom_gain: amount by which one of ``near_zooms`` must raise the score. It must also
            halve the score's distance to 1.
        min_zoom_score_ratio: minimum score of a chosen zoom, as a fraction of ``min_mean_score``.
        measured_zoom_ratio: the zoom measured from the detected boxes replaces the best candidate
            if it reaches this fraction of that candidate's score.
        max_sequence_step: images are tracked as a sequence if three quarters of the poses move less
            than this distance from one image to the next.
        peak_radius: radius of one mode of a heatmap, as a fraction of the heatmap's side.
        min_peak_ratio: secondary peaks below this fraction of the first peak's score are discarded.
        min_step_px: lower bound in pixels on a keypoint's typical step between frames.
        free_steps: a move of up to this many typical steps has no cost in Viterbi decoding.
        tail_exponent: exponent of the power law by which the probability of a longer move falls.
        max_move_cost: upper bound in nats on the cost of a move, since a keypoint can be anywhere
            after an occlusion.
        decode_frames: number of frames that each step of the Viterbi decoding decides.
        decode_frames_behind: earlier frames that each step takes as context.
        decode_frames_ahead: later frames that each step takes as context.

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
            name = item.name
            value = getattr(self, name)
            if isinstance(item.default, tuple):
                expected = f"a list of at most {MAX_ZOOMS} numbers from 0.01 to 100"
                is_valid = isinstance(value, (list, tuple)) and len(value) <= MAX_ZOOMS
                if is_valid := is_valid and all(_is_within(each, 0.01, 100) for each in value):
                    object.__setattr__(self, name, tuple(value))
            elif isinstance(item.default, bool):
                expected = "true or false"
                is_valid = isinstance(value, bool)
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
        """Return the default thresholds, overridden by ``values``.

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
    """Return ``predict_thresholds`` with all defaults filled in, without validating the values."""
    if values is not None and not isinstance(values, Mapping):
        return values
    return {**asdict(DEFAULT_THRESHOLDS), **(values or {})}


def _is_within(value: Any, least: float, most: float) -> bool:
    return isinstance(value, Real) and not isinstance(value, bool) and least <= float(value) <= most


DEFAULT_THRESHOLDS = PredictThresholds()
