"""CelebA for training and MAFL for evaluation: aligned faces with five points."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

import numpy as np

from components.data.media.damaged_images import replaces_damaged
from components.data.media.images import image_size as size_of
from components.data.media.images import read_image
from components.data.media.resize import check_crop, fit_affine, fit_image, fit_size, to_normalized
from components.data.sources.native_datasets import sample_files
from components.data.synthetic.arguments import check_choices
from registry.data.map_style import MapStyleDataset
from registry.roles import DATASETS
from registry.type_aliases import Array

SPLITS = ("train", "mafl_train", "mafl_val", "mafl_test")
ALIGNED_SIZE = (178, 218)


@DATASETS.register_module("datasets/celeba")
class CelebA(MapStyleDataset):
    """Single faces, from which a transform makes pairs; source and target are the same image.

    Images are stretched to a square of 5/4 of `image_size` (160 for 128), then centre-cropped.

    Args:
        root: folder with `Img/img_align_celeba*/000001.jpg`, `Anno/list_landmarks_align_celeba.txt`
            and `Eval/list_eval_partition.txt` of CelebA and `MAFL/training.txt` and
            `MAFL/testing.txt`.
        split: "train" is CelebA's training set without MAFL's test set and without the last tenth
            of MAFL's training set; "mafl_train" is the rest of MAFL's training set, for fitting
            regressors; "mafl_val" is that last tenth, for tuning; "mafl_test" is MAFL's test set.
        image_size: side of the square images.
        face_box: (left, top, width, height) in the 178 x 218 pixel image; replaces the centre crop.

    Raises:
        FileNotFoundError: part of the data is missing; the message says where to get it.
        ValueError: an unknown split, a crop beyond the image, or a listed image without landmarks.

    Source: imm sec 4; factorized sec 4; factorized table 2
    Differs: the splits are those of IMM's official code: regressors are fitted on nine tenths of
        MAFL's training set, which also stay in "train"; the factorized paper trains on CelebA
        without any of MAFL. Points are taken as pixel centres, half a pixel right of and below
        the official ones
    """

    keypoint_names = ("left_eye", "right_eye", "nose", "left_mouth", "right_mouth")  # in the image
    edges = ((0, 2), (1, 2), (2, 3), (2, 4), (3, 4))
    flip_pairs = ((0, 1), (3, 4))

    def __init__(
        self,
        *,
        root: str,
        split: Literal["train", "mafl_train", "mafl_val", "mafl_test"] = "train",
        image_size: int = 128,
        face_box: tuple[int, int, int, int] | None = None,
    ) -> None:
        check_choices("datasets/celeba", split=(split, SPLITS))
        self._is_training_split = split == "train"
        self.root = Path(root)
        self.split = split
        self.image_size = image_size
        check_crop(face_box, ALIGNED_SIZE, "datasets/celeba: face_box")
        self._face_box = face_box
        folders = sorted(f for f in self.root.glob("Img/img_align_celeba*") if f.is_dir())
        if not folders:
            raise FileNotFoundError(
                f"datasets/celeba: no folder '{self.root}/Img/img_align_celeba*'. Download "
                "CelebA's aligned images from mmlab.ie.cuhk.edu.hk/projects/CelebA.html and "
                "unpack them into Img of root=."
            )
        self._folder = folders[0]
        self._list_files: list[Path] = []  # those that have been read
        self.files = self._select_files()
        rows = self._read_lines("Anno/list_landmarks_align_celeba.txt", "CelebA")[2:]
        row_by_file = {line.split(maxsplit=1)[0]: line for line in rows}
        if missing := [file for file in self.files if file not in row_by_file]:
            raise ValueError(
                f"datasets/celeba: '{self.root}/Anno/list_landmarks_align_celeba.txt' has no row "
                f"for {missing[0]}. Download it again."
            )
        coordinates = [row_by_file[file].split()[1:] for file in self.files]
        self._points = np.array(coordinates, np.float64).reshape(-1, 5, 2)
        self._size: tuple[int, int] | None = None

    def _select_files(self) -> list[str]:
        training = self._read_lines("MAFL/training.txt", "MAFL")
        num_train = len(training) * 9 // 10
        if self.split == "mafl_train":
            return training[:num_train]
        if self.split == "mafl_val":
            return training[num_train:]
        testing = self._read_lines("MAFL/testing.txt", "MAFL")
        if self.split == "mafl_test":
            return testing
        excluded = {*testing, *training[num_train:]}
        rows = (line.split() for line in self._read_lines("Eval/list_eval_partition.txt", "CelebA"))
        return [file for file, partition in rows if partition == "0" and file not in excluded]

    def _read_lines(self, name: str, release: str) -> list[str]:
        path = self.root / name
        if not path.is_file():
            urls = {
                "CelebA": "mmlab.ie.cuhk.edu.hk/projects/CelebA.html",
                "MAFL": "github.com/zhzhanp/TCDCN-face-alignment",
            }
            raise FileNotFoundError(
                f"datasets/celeba: no file '{path}' of {release}. Download it from {urls[release]} "
                f"and put it at {name} of root=."
            )
        self._list_files.append(path)
        return [
            line.strip() for line in path.read_text(encoding="utf-8").splitlines() if line.strip()
        ]

    def _path(self, index: int) -> Path:
        path = self._folder / self.files[index]
        if not path.is_file():
            path = path.with_suffix(".png")  # img_align_celeba_png
        if not path.is_file():
            raise FileNotFoundError(
                f"datasets/celeba: no file '{self._folder / self.files[index]}' (or .png). Unpack "
                "all of CelebA's aligned images."
            )
        return path

    @property
    def source_files(self) -> list[Path]:
        """A sample of the image files, and the split and landmark lists."""
        return [*sample_files(self._path, len(self)), *self._list_files]

    @staticmethod
    def is_copy(folder: Path) -> bool:
        """Return whether a folder has the layout of this dataset."""
        return any(folder.glob("Img/img_align_celeba*"))

    @staticmethod
    def get_pairing(arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return the arguments with which ``datasets/frames`` pairs other pictures alike."""
        return {"pair": "same"}

    def __len__(self) -> int:
        return len(self.files)

    def keypoints(self, index: int) -> Array:
        """Return the five points of a face, (5, 2) float32, without decoding the image."""
        affine = fit_affine(self._original_size(index), crop=self._face_box)
        uncropped = to_normalized(self._points[index], affine)
        return uncropped * np.float32(self._resize_size / self.image_size)

    def _original_size(self, index: int) -> tuple[int, int]:
        self._size = self._size or size_of(self._path(index))  # all are 178 x 218
        return self._size

    @property
    def _resize_size(self) -> int:
        """Side before the centre crop; it exceeds `image_size` by an even number."""
        return self.image_size + (0 if self._face_box else 2 * (self.image_size // 8))

    @replaces_damaged
    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return one face as target and source; `rng` is unused.

        Shapes: target, source (image_size, image_size, 3) uint8 RGB; keypoints (5, 2); visible
            (5,) float32, 1 in the image; size (2,) float32, width and height of the centre that is
            used, in pixels of the file; name "<split>/<file without suffix>".
        """
        margin = (self._resize_size - self.image_size) // 2
        resized, _ = fit_image(
            read_image(self._path(index)), self._resize_size, crop=self._face_box
        )
        centre = slice(margin, margin + self.image_size)
        target = resized[centre, centre].copy()
        points = self.keypoints(index)
        return {
            "target": target,
            "source": target.copy(),
            "keypoints": points,
            "visible": (np.abs(points) <= 1).all(axis=1).astype(np.float32),
            "size": fit_size(self._original_size(index), crop=self._face_box)
            * np.float32(self.image_size / self._resize_size),
            "name": f"{self.split}/{Path(self.files[index]).stem}",
        }
