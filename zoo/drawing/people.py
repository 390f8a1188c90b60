"""Animate a person: predict the joints of a whole clip, and retarget them to the picture."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.regions import Regions, parse_regions
from components.data.media.recording import Recording
from components.data.media.resize import Crop, check_crop
from components.data.media.video import DEFAULT_FPS
from registry.contract import Landmarks
from registry.findings import Finding, warn
from registry.runtime.allocator import release_freed_memory
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.drawing.bodies.driving import (
    LOST,
    ClipJoints,
    crop_poses,
    find_stage,
    join_poses,
    retarget_clip,
    select_poses,
    to_known_pixels,
)
from zoo.drawing.bodies.geometry import MIN_CONFIDENCE
from zoo.drawing.bodies.scene import survey_scene
from zoo.drawing.canvas import Canvas
from zoo.drawing.clip_files import iter_same_size, open_clip
from zoo.drawing.display_aspect import Image
from zoo.drawing.drawing import Drawing
from zoo.drawing.shots import divide, find_shots
from zoo.tracking.inference.inputs import open_input
from zoo.tracking.inference.predict import find_tracks, make_predictor
from zoo.tracking.people.anatomy import JOINTS, NECK, SHOULDERS
from zoo.tracking.people.skeleton import LIMB_PARTS, select_joints
from zoo.tracking.results.fingerprint import take_fingerprint
from zoo.tracking.results.result_record import EarlierResult
from zoo.tracking.results.tracks import Tracks

POSE_SUFFIXES = (".npz", ".csv", ".json", ".h5", ".slp", ".nwb")
NEEDED_JOINTS = ("left_shoulder", "right_shoulder", "left_elbow", "right_elbow")
MAX_WHOLE_PIXELS = 2**19  # of a larger picture, only the part that the person reaches is drawn
MIN_SEEN_SHARE = 0.2  # of the frames; a limb that is seen less often hardly follows the clip
UNSEEN = (
    "the clip hardly shows the {joints}, so that limb does not follow it. Correct the result of "
    "`keypoint-zoo predict` with `annotate`, and give that in place of the clip."
)
ALONE = (
    "'{path}' drives the picture without its clip: at {fps} frames per second, without sound, and "
    "as if the camera stood still. {reason}"
)
NO_SOURCE = "Only a result of `keypoint-zoo predict` for a whole video leads to that video."
NOBODY = (
    "no person is found in {where}. Give a clip in which the head, the shoulders and the arms of "
    "one are clear; --driving-box around the person helps."
)


@dataclass(frozen=True)
class Dance:
    """The joints that drive a picture, and the clip that they are of.

    Attributes:
        path: the clip or the stored result, for messages.
        tracks: the people in it.
        clip: None if only the joints are at hand.
        is_given: whether the user has given the joints, and may have corrected them.
    """

    path: Path
    tracks: Tracks
    clip: Recording | None
    is_given: bool = True

    @classmethod
    def read(
        cls, model: Any, driving: Any, drawing: Drawing, box: Crop | None, **options: Any
    ) -> Dance:
        """Read stored poses, or predict those within a box as ``zoo.predict`` does with options."""
        if not is_stored(driving):
            release_freed_memory()  # what the search of a large picture has left
            clip = open_clip(driving, drawing.background, "driving")
            fps = None if clip.is_from_video else clip.fps  # its images are consecutive
            regions = box and _to_regions(box, clip.size_of(0))
            predictor = make_predictor(model, None, fps=fps, regions=regions, **options)
            tracks = find_tracks(predictor, open_input(predictor, clip)[0])
            return cls(clip.path, tracks, open_clip(driving, drawing.background, "driving"), False)
        if any(options.values()):
            raise ValueError(
                "stored poses need no --finder or --subject. Choose with --driving-box."
            )
        is_file = not isinstance(driving, Tracks)
        path, tracks = (
            (Path(driving), Tracks.load(driving)) if is_file else (Path("poses"), driving)
        )
        if lacking := [name for name in NEEDED_JOINTS if name not in tracks.names]:
            raise ValueError(
                f"'{path}' has no keypoint {lacking[0]}. Give a result of `keypoint-zoo predict` "
                "with a model of people, or the clip itself."
            )
        tracks = _add_source(tracks, path) if is_file else tracks
        source, reason = tracks.source, NO_SOURCE
        is_whole = tracks.predicted_frames is None
        if is_whole and isinstance(source, str) and source and tracks.source_digest:
            if Path(source).is_file() and tracks.source_digest == take_fingerprint(source):
                return cls(path, tracks, open_clip(source, drawing.background, "driving"))
            reason = f"The clip '{source}' has been moved or changed."
        dance = cls(path, tracks, None)
        write_line(Finding("poses_alone", ALONE, path=path, fps=f"{dance.fps:.3g}", reason=reason))
        return dance

    @property
    def fps(self) -> float:
        """The frames per second of the result."""
        if self.clip is not None:
            return self.clip.fps
        frames = self.tracks.predicted_frames
        step = 1 if frames is None or len(frames) < 2 else int(frames[1] - frames[0])
        return (self.tracks.fps or DEFAULT_FPS) / step

    def iter_frames(self) -> Iterator[Image]:
        """Yield the frames of the clip; raise ValueError if only its joints are at hand."""
        if self.clip is None:
            raise ValueError(
                f"--side-by-side needs the clip, which '{self.path}' does not lead to. Leave that "
                "option out."
            )
        return iter_same_size(self.clip)

    def find_joints(self, box: Crop | None) -> Array:
        """Return the joints (T, 15, 2) of the main person, or of the one who is most in a box.

        Raises:
            ValueError: there is nobody.
        """
        tracks = self.tracks
        is_unsure = tracks.confidence <= MIN_CONFIDENCE  # a point without a score counts
        # Landmarks count from a picture's corner, and results from the middle of its first pixel.
        xy = np.where(is_unsure[..., None], np.nan, tracks.xy + 0.5).astype(float)
        if tracks.sizes is not None:  # the images of a folder are drawn at the size of the first
            xy *= (tracks.sizes[0] / tracks.sizes)[:, None, None]
        xy = xy if tracks.predicted_frames is None else xy[tracks.predicted_frames]
        xy = select_joints(xy.swapaxes(0, 1), tracks.names)  # (N, T, 15, 2)
        xy[np.isnan(xy[:, :, [NECK, *SHOULDERS], 0]).sum(axis=2) > 1] = np.nan
        counts = np.isfinite(xy[:, :, NECK, 0]).sum(axis=1)
        if box is not None:
            offsets = xy[:, :, NECK] - box[:2]
            counts = ((offsets >= 0) & (offsets <= box[2:])).all(axis=-1).sum(axis=1)
        if not counts.any():
            where = f"--driving-box of '{self.path}'" if box else f"'{self.path}'"
            raise ValueError(NOBODY.format(where=where))
        order = np.argsort(-counts, kind="stable") if box else np.arange(len(counts))
        return _join_tracks(xy[order[counts[order] > 0]])


def _add_source(tracks: Tracks, path: Path) -> Tracks:
    """Return the tracks of a table with their clip, which the record of ``predict`` has."""
    name, is_result, _ = path.name.rpartition("_landmarks")
    record = EarlierResult.read(path.parent, name).record if is_result else None
    if record is None or len(record.tracks.xy) != len(tracks.xy):
        return tracks
    kept = ("source", "source_digest", "sizes", "fps", "predicted_frames")
    return replace(tracks, **{field: getattr(record.tracks, field) for field in kept})


def _join_tracks(tracks: Array) -> Array:
    """Return the first of some tracks (N, T, 15, 2), continued by the next ones where it has ended.

    A cut gives the same person another number.
    """
    joined, is_taken = np.full_like(tracks[0], np.nan), np.zeros(tracks.shape[1], bool)
    for xy in tracks:
        shown = np.flatnonzero(np.isfinite(xy[:, NECK, 0]))
        span = slice(shown[0], shown[-1] + 1)
        if not is_taken[span].any():
            joined[span], is_taken[span] = xy[span], True
    return np.asarray(joined)


def _to_regions(box: Crop, size: tuple[int, int]) -> Regions:
    check_crop(box, size, "--driving-box")
    left, top, width, height = box
    rectangle = {"left": left, "top": top, "right": left + width, "bottom": top + height}
    regions = [{"name": "person", "rectangle": rectangle}]
    return parse_regions({"width": size[0], "height": size[1], "regions": regions})


def is_stored(driving: Any) -> bool:
    """Return whether poses are given in place of a clip."""
    is_path = isinstance(driving, (str, Path))
    return isinstance(driving, Tracks) or (
        is_path and Path(driving).suffix.lower() in POSE_SUFFIXES
    )


def retarget_dance(
    dance: Dance,
    canvas: Canvas,
    pose: Landmarks,
    box: Crop | None,
    absolute: bool,
    reference_frame: int | None,
) -> Landmarks:
    """Return the poses that the person of a canvas takes; ``pose`` is their own.

    Raises:
        ValueError: the clip shows nobody, or lacks the reference frame.
    """
    xy = dance.find_joints(box)
    if reference_frame is not None and reference_frame not in range(len(xy)):
        raise ValueError(
            f"--reference-frame must be from 0 to {len(xy) - 1} for '{dance.path}', and not "
            f"{reference_frame}."
        )
    _warn_of_gaps(xy, own_xy := to_known_pixels(pose)[0])
    sizes = dance.tracks.sizes
    if absolute and sizes is None:
        raise ValueError(
            f"--absolute needs the size of the frames, which '{dance.path}' lacks. Give its "
            "NAME_tracks.npz."
        )
    # A frame of unknown size is taken to be so large that nobody leaves it.
    width, height = (2 * np.nanmax(np.abs(xy), axis=(0, 1)) if sizes is None else sizes[0]).tolist()
    if dance.clip is None:
        clip = ClipJoints(xy, (width, height), dance.fps, home_frame=reference_frame)
        return retarget_clip(pose, clip, absolute)
    # In a shot without anybody, the last pose stays.
    is_shown, shots = np.isfinite(xy[:, NECK, 0]), find_shots(dance.iter_frames())
    starts = [shot.start for shot in shots if is_shown[shot.start : shot.stop].any()]
    frames, poses = dance.iter_frames(), []
    for shot in divide(len(xy), starts):
        own = islice(frames, len(shot))
        camera, is_own_scene, joints = survey_scene(
            own, xy[shot.start : shot.stop], canvas.region, own_xy, dance.is_given, dance.fps
        )
        home = (
            None
            if reference_frame is None or reference_frame not in shot
            else reference_frame - shot.start
        )
        clip = ClipJoints(joints, (width, height), dance.fps, camera, is_own_scene, home)
        poses.append(retarget_clip(pose, clip, absolute))
    return join_poses(poses)


def iter_drawn(
    model: Any,
    drawing: Drawing,
    canvas: Canvas,
    pose: Landmarks,
    poses: Landmarks,
    layer: str,
    batch_size: int,
) -> Iterator[Image]:
    """Yield a layer of the canvas in each pose; ``pose`` is that of its person."""
    if is_large := canvas.region[..., 0].size > MAX_WHOLE_PIXELS:
        box = find_stage(pose, poses)
        canvas, pose, poses = canvas.narrowed(box), crop_poses(pose, box), crop_poses(poses, box)
    release_freed_memory()  # of the networks, before a large picture needs it
    render = model.renderer(drawing.to_tensor([canvas.source]), source_pose=pose)
    for start in range(0, len(poses.xy), batch_size):
        outputs = render(batch := select_poses(poses, slice(start, start + batch_size)))
        images = [canvas.compose(outputs, row, layer) for row in range(len(batch.xy))]
        del outputs  # a large picture's must be gone before the next are drawn
        yield from images
        if is_large:
            release_freed_memory()


def _warn_of_gaps(xy: Array, own_xy: Array) -> None:
    is_seen = np.isfinite(xy[..., 0])
    if not is_seen[:, NECK].all():
        warn(LOST, stacklevel=4)
    shares = is_seen[is_seen[:, NECK]].mean(axis=0)
    # A clip that lacks both joints of a pair is cut off there, as anybody can see.
    ends: Sequence[int] = [part.end for part in LIMB_PARTS]
    unseen = [
        JOINTS[joint].replace("_", " ")
        for index, joint in enumerate(ends)
        if shares[joint] < MIN_SEEN_SHARE <= shares[ends[index ^ 1]] and own_xy[joint, 0] >= 0
    ]
    if unseen:
        warn(Finding("unseen_joints", UNSEEN, joints=" and the ".join(unseen)), stacklevel=4)
