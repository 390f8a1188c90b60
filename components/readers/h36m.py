"""Human3.6M as its site distributes it: videos, 2D poses and boxes by subject."""

import re
from collections.abc import Callable, Iterator
from functools import cached_property, partial
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from components.data.formats.hdf5 import open_hdf5
from components.data.formats.mat_cdf import read_cdf, read_mat
from components.data.media.boxes import squares_around, to_squares
from components.data.media.files import is_image, natural_sort_key
from components.data.media.frame_iterators import iter_images, iter_video_frames
from registry.raw import About, RawClip
from registry.roles import READERS
from registry.type_aliases import Array

# "Sitting.54138969", "Sitting 1.54138969", "WalkDog 1.58860488"; "_ALL" is a summary
SEQUENCE_PATTERN = re.compile(r"([A-Za-z]+)(?:[ _](\d))?\.(\d{8})")
ACTION_ALIASES = {
    "photo": "takingphoto",
    "walkdog": "walkingdog",
}  # other spellings in parts of the release
STANDARD_JOINTS = (0, 1, 2, 3, 6, 7, 8, 12, 13, 14, 15, 17, 18, 19, 25, 26, 27)  # of the 32 joints
JOINT_NAMES = (
    *("pelvis", "right_hip", "right_knee", "right_ankle", "left_hip", "left_knee", "left_ankle"),
    *("spine", "neck", "nose", "head", "left_shoulder", "left_elbow", "left_wrist"),
    *("right_shoulder", "right_elbow", "right_wrist"),
)
FALLBACK_BOX_SCALE = 1.25  # of squares around the joints, where a box is missing


@READERS.register_module("readers/h36m")
class H36M:
    """One clip per video and split, in square crops around the boxes of the release.

    The first half of each training video is the split "train". The poses of its second half,
    without images, are the split "prior". Every 60th frame of the test subjects is "test". If the
    file of boxes is missing, the crop is computed from the joints.

    Args:
        raw: folder with S1 ... S11, each with Videos and MyPoseFeatures/D2_Positions, and
            MySegmentsMat/ground_truth_bb; a folder of frames may replace a video.
        subjects: training subjects.
        test_subjects: test subjects.
        stride: use every stride-th frame of the training videos, which have 50 per second.
        test_stride: use every test_stride-th frame of the test videos.
        poses: folder of the 2D poses below MyPoseFeatures.

    Raises:
        FileNotFoundError: there is no pose file.

    Source: keypointgan sec 5.1
    """

    about = About(
        title="Human3.6M",
        origin="vision.imar.ro/human3.6m, after registration",
        licence="academic use only",
        size="about 110 GB of videos",
        layout="S1 ... S11, each with 'Videos/Directions 1.54138969.mp4', "
        "'MyPoseFeatures/D2_Positions/Directions 1.54138969.cdf' and "
        "'MySegmentsMat/ground_truth_bb/Directions 1.54138969.mat'",
        # 30 sequences of each subject from 4 cameras; S11's Directions.54138969 is broken
        counts={"train": (600, 0), "prior": (600, 0), "test": (239, 0)},
    )
    keypoint_names = JOINT_NAMES
    edges = (
        *((0, 1), (1, 2), (2, 3), (0, 4), (4, 5), (5, 6), (0, 7), (7, 8), (8, 9), (9, 10)),
        *((8, 11), (11, 12), (12, 13), (8, 14), (14, 15), (15, 16)),
    )
    flip_pairs = ((4, 1), (5, 2), (6, 3), (11, 14), (12, 15), (13, 16))

    def __init__(
        self,
        *,
        raw: str,
        subjects: tuple[int, ...] = (1, 5, 6, 7, 8),
        test_subjects: tuple[int, ...] = (9, 11),
        stride: int = 1,
        test_stride: int = 60,
        poses: str = "D2_Positions",
    ) -> None:
        self.stride = stride
        self.test_stride = test_stride
        self.videos: list[tuple[str, str, Path, bool]] = []  # subject, clip, pose file, is test
        for subject in (*subjects, *test_subjects):
            folder = Path(raw, f"S{subject}", "MyPoseFeatures", poses)
            for path in sorted(
                (*folder.glob("*.cdf"), *folder.glob("*.mat")), key=natural_sort_key
            ):
                if match := SEQUENCE_PATTERN.fullmatch(path.stem):
                    action, number, camera = match.groups()
                    action = ACTION_ALIASES.get(action.lower(), action.lower())
                    clip = f"S{subject}/{action}_{number or 0}.{camera}"
                    self.videos.append((f"S{subject}", clip, path, subject in test_subjects))
        if not self.videos:
            raise FileNotFoundError(
                f"readers/h36m: no poses such as '{raw}/S1/MyPoseFeatures/{poses}/"
                "Directions 1.54138969.cdf'. Get 'Poses' of each subject from "
                f"{self.about.origin}, and unpack them into one folder."
            )

    def clips(self) -> Iterator[RawClip]:
        """Yield ``S1/directions_1.54138969`` and, with ``/prior``, its poses."""
        for subject, name, path, is_test in self.videos:
            xy = read_pose(path)
            stop = len(xy) if is_test else (len(xy) + 1) // 2
            clip_frames = {name: np.arange(0, stop, self.test_stride if is_test else self.stride)}
            if not is_test:
                clip_frames[f"{name}/prior"] = np.arange(stop, len(xy), self.stride)
            for clip, frames in clip_frames.items():
                is_prior = clip != name
                yield _MaskedClip(
                    partial(read_boxes, path, frames, xy[frames]),
                    name=clip,
                    images=None if is_prior else _frame_loader(path, frames),
                    split="test" if is_test else "prior" if is_prior else "train",
                    identity=subject,
                    file=f"{subject}/Videos/{path.stem}.mp4",
                    frames=[f"{t:06d}" for t in frames],
                    xy=xy[frames],
                )


class _MaskedClip(RawClip):
    """A clip whose boxes are read lazily, by the process that reads its images.

    The masks of the whole release take an hour to read, and an already prepared clip needs none.
    """

    _read_boxes: Callable[[], Array]

    def __init__(self, read_boxes: Callable[[], Array] | None = None, **fields: Any) -> None:
        super().__init__(**fields)
        if read_boxes is not None:
            del vars(self)["boxes"]
            vars(self)["_read_boxes"] = read_boxes

    @cached_property
    def boxes(self) -> Array:
        return self._read_boxes()


def read_boxes(path: Path, frames: Array, xy: Array) -> Array:
    """Return squares (T, 4) around the subject in T frames of a pose file, with joints ``xy``."""
    boxes = squares_around(xy, FALLBACK_BOX_SCALE)
    file = path.parents[2] / "MySegmentsMat" / "ground_truth_bb" / f"{path.stem}.mat"
    if not file.is_file():
        return boxes
    with open_hdf5(file, "the boxes of Human3.6M") as masks:
        references = masks["Masks"][()].ravel()
        wanted = references[frames[frames < len(references)]]
        areas = (np.ascontiguousarray(masks[each][()].T != 0, np.uint8) for each in wanted)
        released = np.reshape(list(map(cv2.boundingRect, areas)), (-1, 4))
    valid = released[:, 2] > 0
    boxes[: len(released)][valid] = to_squares(released[valid])
    return boxes


def read_pose(path: Path) -> Array:
    """Return the standard 17 joints (T, 17, 2) of a pose file, in pixels."""
    # some mirrors distribute the poses converted to .mat
    pose = read_cdf(path, "Pose") if path.suffix == ".cdf" else read_mat(path)["data"][0, 0]
    return np.asarray(pose, np.float64).reshape(-1, 32, 2)[:, STANDARD_JOINTS]


def _frame_loader(path: Path, frames: Array) -> Any:
    """Return a function that yields the frames of the video that belongs to a pose file."""
    video = path.parents[2] / "Videos" / f"{path.stem}.mp4"
    if not video.is_file() and (folder := video.with_suffix("")).is_dir():
        files = sorted(filter(is_image, folder.iterdir()), key=natural_sort_key)
        return partial(iter_images, [files[t] for t in frames if t < len(files)])
    return partial(iter_video_frames, video, frames.tolist())
