"""Simplified Human3.6M: people cropped from Human3.6M at 128 x 128, with 32 joints and masks."""

from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

import numpy as np

from components.data.media.damaged_images import replaces_damaged
from components.data.media.images import read_image
from components.data.media.resize import fit_image, fit_size
from components.data.sources.native_datasets import sample_files
from components.data.synthetic.arguments import check_choices
from registry.conditions import only_with
from registry.data.map_style import MapStyleDataset
from registry.image_size import ImageSize
from registry.roles import DATASETS
from registry.type_aliases import Array

SAMPLE_WINDOW = (0, 1000)  # frames
MASK_DIR = "BackgroudMask"  # spelt so in the release

LEG_JOINTS = ("hip", "knee", "ankle", "ball", "toes")
ARM_JOINTS = ("collar", "shoulder", "elbow", "wrist", "hand", "thumb", "little", "little_tip")
JOINT_NAMES = (
    "hip",
    *(f"{side}_{joint}" for side in ("right", "left") for joint in LEG_JOINTS),
    *("pelvis", "thorax", "neck", "head_center", "head_top"),
    *(f"{side}_{joint}" for side in ("left", "right") for joint in ARM_JOINTS),
)


@DATASETS.register_module("datasets/simple_h36m")
@only_with("pairs of split='train'", lambda a: a.split == "train" and a.role != "prior", "sampling")
class SimpleH36M(MapStyleDataset):
    """The release of Zhang et al. 2018 as KeypointGAN splits it.

    Training images come from the first half of each sequence of the training subjects, prior poses
    from the second half; all sequences of the test subject are used. Frame distances count
    positions in the list of released frames. The target is the earlier frame of a pair, the source
    the later one.

    Args:
        root: the folder `human_images` of the release, see `layout`.
        split: "train" or "test"; in test samples, source and target are equal.
        role: "images" or "prior" selects a half of each training sequence; "all" takes them whole,
            for models without a prior.
        image_size: side of the images, or (height, width); 128 in the release.
        use_mask: make the background black.
        sample_window: smallest and largest distance between the frames of a pair.
        stride: use every ``stride``-th frame.
        sampling: how often a training image occurs: "sequence" repeats short sequences until all
            occur equally often, like the official code, which draws a sequence, then a frame;
            "frame" uses every frame once per pass.

    Raises:
        FileNotFoundError: the release or part of it is missing; the message shows the layout.

    Source: keypointgan sec 5.1; keypointgan table 1
    Differs: none in the numbers. Landmark files store (y, x): the official code swaps them, then
        draws and predicts (x, y). Its labels 2p - 1 are kept, so they are at most half a pixel off
        the pixel centres of normalized coordinates.
    """

    train_subjects = ("S1", "S5", "S6", "S7", "S8", "S9")
    test_subjects = ("S11",)
    activities = ("directions", "discussion", "greeting", "posing", "waiting", "walking")
    layout = (
        f"S*/WithBackground/<sequence>/<n>.jpg, S*/{MASK_DIR}/<sequence>/<n>.png and "
        "S*/Landmarks/<sequence>/<n>.mat"
    )

    keypoint_names = JOINT_NAMES
    edges = (
        (1, 11),
        (2, 1),
        (3, 2),
        (5, 3),
        (6, 11),
        (7, 6),
        (8, 7),
        (10, 8),
        (13, 11),
        (15, 13),
        (17, 13),
        (18, 17),
        (19, 18),
        (25, 13),
        (26, 25),
        (27, 26),
    )  # "human36m_simple2"
    flip_pairs = tuple((left, left - 5) for left in range(6, 11)) + tuple(
        (left, left + 8) for left in range(16, 24)
    )

    def __init__(
        self,
        *,
        root: str,
        split: str = "train",
        role: str = "images",
        image_size: ImageSize = 128,
        use_mask: bool = True,
        sample_window: tuple[int, int] = SAMPLE_WINDOW,
        stride: int = 1,
        sampling: Literal["sequence", "frame"] = "sequence",
    ) -> None:
        check_choices("datasets/simple_h36m", split=(split, ("train", "test")))
        check_choices("datasets/simple_h36m", role=(role, ("images", "prior", "all")))
        if role == "prior" and split == "test":
            raise ValueError("datasets/simple_h36m: role='prior' needs split='train'.")
        self._is_training_split = split == "train"
        self.root = Path(root)
        self.split = split
        self.image_size = image_size
        self.use_mask = use_mask
        self._min_gap, self._max_gap = sample_window
        subjects = self.train_subjects if split == "train" else self.test_subjects
        self._sequences = [
            (subject, name, self._list_frames(subject, name, role))
            for subject in subjects
            for name in self._list_sequences(subject)
        ]
        # a pair needs a later frame at the minimum distance or more
        draws_pairs = split == "train" and role != "prior"
        min_gap = self._min_gap if draws_pairs else 0
        starts = [range(0, len(frames) - min_gap, stride) for _, _, frames in self._sequences]
        longest = max(map(len, starts))
        self._items = [
            (s, positions[i % len(positions)])
            for s, positions in enumerate(starts)
            for i in range(
                longest if draws_pairs and sampling == "sequence" and positions else len(positions)
            )
        ]

    def _list_sequences(self, subject: str) -> list[str]:
        folder = self.root / subject / MASK_DIR
        names = sorted(f.name for f in folder.iterdir() if f.is_dir()) if folder.is_dir() else []
        selected = [
            n for activity in self.activities for n in names if n.lower().startswith(activity)
        ]
        if not selected:
            raise FileNotFoundError(
                f"datasets/simple_h36m: no sequence in '{folder}'. Download human_images.tar.gz, "
                "linked from github.com/YutingZhang/lmdis-rep, and set root= to its folder with "
                f"{self.layout}. If that folder is absent or empty, this fetches it: "
                "keypoint-zoo train CONFIG --download"
            )
        return selected

    def _list_frames(self, subject: str, name: str, role: str) -> list[int]:
        # not zero-padded: sort as numbers
        frames = sorted(int(f.stem) for f in (self.root / subject / MASK_DIR / name).glob("*.png"))
        half = len(frames) // 2
        if self.split == "test" or role == "all":
            return frames
        return frames[:half] if role == "images" else frames[half:]

    def _file(self, sequence: int, position: int, folder: str, suffix: str) -> Path:
        subject, name, frames = self._sequences[sequence]
        path = self.root / subject / folder / name / f"{frames[position]}{suffix}"
        if not path.is_file():
            raise FileNotFoundError(f"datasets/simple_h36m: no file '{path}' of {self.layout}.")
        return path

    @property
    def source_files(self) -> list[Path]:
        """The image, mask and landmark files of a sample of the frames."""

        def sample(folder: str, suffix: str) -> list[Path]:
            return sample_files(lambda i: self._file(*self._items[i], folder, suffix), len(self))

        images = sample("WithBackground", ".jpg")
        masks = sample(MASK_DIR, ".png")
        return [*images, *masks, *sample("Landmarks", ".mat")]

    @staticmethod
    def is_copy(folder: Path) -> bool:
        """Return whether a folder has the layout of this dataset."""
        return any(folder.glob("S*/WithBackground"))

    @staticmethod
    def get_pairing(arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return the arguments with which ``datasets/frames`` pairs other pictures alike."""
        distances = arguments.get("sample_window", SAMPLE_WINDOW)
        return {"pair_range": list(distances)} if any(distances) else {"pair": "same"}

    def __len__(self) -> int:
        return len(self._items)

    def keypoints(self, index: int) -> Array:
        """Return the 32 joints of a frame, (32, 2) float32."""
        from scipy.io import loadmat  # slow to import

        points = loadmat(self._file(*self._items[index], "Landmarks", ".mat"))["keypoints_2d"]
        return (2 * points[:, ::-1] - 1).astype(np.float32)

    def _load_frame(self, sequence: int, position: int) -> tuple[Array, Array, Array]:
        image = read_image(self._file(sequence, position, "WithBackground", ".jpg"))
        mask = read_image(self._file(sequence, position, MASK_DIR, ".png"))[..., :1]
        if self.use_mask:
            image = np.rint(image * (mask / 255)).astype(np.uint8)
        foreground = fit_image(mask[..., 0], self.image_size)[0] > 127
        h, w = image.shape[:2]
        return fit_image(image, self.image_size)[0], foreground.astype(np.uint8), fit_size((w, h))

    def clip_ranges(self) -> list[tuple[str, range]]:
        """Return `(name, indices of its frames)` per sequence; with `sampling="frame"`."""
        counts = Counter(s for s, _ in self._items)
        ends = np.cumsum([counts[s] for s in range(len(self._sequences))])
        return [
            (f"{subject}/{name}", range(int(end) - counts[s], int(end)))
            for s, ((subject, name, _), end) in enumerate(zip(self._sequences, ends))
        ]

    def image(self, index: int) -> Array:
        """Return a frame (H, W, 3) uint8 RGB."""
        return self._load_frame(*self._items[index])[0]

    def size(self, index: int) -> Array:
        """Return width and height of a frame's file in pixels, (2,) float32."""
        return self._load_frame(*self._items[index])[2]

    @replaces_damaged
    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return one pair; `rng` draws the source.

        Shapes: target, source (H, W, 3) uint8 RGB; mask (H, W);
            keypoints (32, 2); visible (32,); size (2,), width and height of the file in pixels;
            name "S11/<sequence>/<frame>", which begins with the activity.
        """
        s, i = self._items[index]
        subject, name, frames = self._sequences[s]
        target, mask, size = self._load_frame(s, i)
        source = target.copy()
        if self.split == "train" and self._max_gap:
            last = min(i + self._max_gap, len(frames) - 1)
            source, *_ = self._load_frame(
                s, int(rng.integers(min(i + self._min_gap, last), last + 1))
            )
        return {
            "target": target,
            "source": source,
            "mask": mask,
            "keypoints": self.keypoints(index),
            "visible": np.ones(len(JOINT_NAMES), np.float32),
            "size": size,
            "name": f"{subject}/{name}/{frames[i]:06d}",
        }
