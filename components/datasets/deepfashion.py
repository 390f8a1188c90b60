"""DeepFashion in-shop: people in front of plain walls, with the view in the file name."""

import math
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

import numpy as np
from numpy.typing import NDArray

from components.data.media.damaged_images import replaces_damaged
from components.data.media.files import is_image
from components.data.media.images import read_image
from components.data.media.resize import fit_image, fit_size
from components.data.sources.native_datasets import sample_files
from components.data.synthetic.arguments import check_choices
from registry.data.map_style import MapStyleDataset
from registry.image_size import ImageSize
from registry.roles import DATASETS

VIEW_PATTERN = re.compile(r"_\d_?([a-z]+)$")  # 01_4_full, or ...01_4full in flattened names


@DATASETS.register_module("datasets/deepfashion")
class DeepFashion(MapStyleDataset):
    """Single photographs, from which a transform makes pairs; source and target are the same image.

    A random fifth of the images is the test set, the same images for both layouts. Images are
    stretched to a square.

    Args:
        root: folder with `Img/img/{WOMEN,MEN}/<category>/id_00000002/01_4_full.jpg` of the in-shop
            benchmark, or one that holds flattened names, at any depth:
            `fashionWOMENDressesid0000000201_4full.jpg`.
        image_size: side of the images, or (height, width).
        split: "train" or "test".
        views: which of front, side, back, full, additional and flat to use.

    Raises:
        FileNotFoundError: the root does not exist or has no image of these views.
        ValueError: an unknown split.

    Source: lee sec 4.1
    Differs: the paper uses full-body frontal images without saying how they were selected; "full"
        is the view that shows the whole person
    """

    def __init__(
        self,
        *,
        root: str,
        image_size: ImageSize,
        split: Literal["train", "test"] = "train",
        views: tuple[str, ...] = ("full",),
    ) -> None:
        check_choices("datasets/deepfashion", split=(split, ("train", "test")))
        if not Path(root).is_dir():
            raise FileNotFoundError(
                f"datasets/deepfashion: no folder '{root}'. Download the In-shop Clothes Retrieval "
                "Benchmark from mmlab.ie.cuhk.edu.hk/projects/DeepFashion.html and set root= to it."
            )
        self._is_training_split = split == "train"
        self.split = split
        self.image_size = image_size
        # only the benchmark's own folder: others beside it may hold the same images enlarged
        image_dir = Path(root, "Img/img")
        self._folder = image_dir if image_dir.is_dir() else Path(root)
        paths = [
            path
            for path in self._folder.rglob("*")
            if is_image(path) and (view := VIEW_PATTERN.search(path.stem)) and view[1] in views
        ]
        if not paths:
            raise FileNotFoundError(
                f"datasets/deepfashion: no image of the views {', '.join(views)} in "
                f"'{self._folder}'. Set root= to a folder with Img/img of the in-shop benchmark, "
                "or with flattened names such as fashionWOMENDressesid0000000201_4full.jpg."
            )
        paths.sort(key=self._canonical_name)
        order = np.random.default_rng(0).permutation(len(paths))
        num_test = math.ceil(len(paths) / 5)
        indices = order[:num_test] if split == "test" else order[num_test:]
        self.files = [paths[i] for i in np.sort(indices)]

    def _canonical_name(self, path: Path) -> str:
        """Return the name of an image common to both layouts, without separators."""
        is_flattened = path.stem.startswith("fashion")
        name = (
            path.stem if is_flattened else path.relative_to(self._folder).with_suffix("").as_posix()
        )
        return re.sub("^fashion|[/_]", "", name)

    @property
    def source_files(self) -> list[Path]:
        """A sample of the image files."""
        return sample_files(self.files.__getitem__, len(self))

    @staticmethod
    def is_copy(folder: Path) -> bool:
        """Return whether a folder has the layout of this dataset."""
        return (folder / "Img/img").is_dir() or any(folder.glob("**/fashion*MEN*id0*"))

    @staticmethod
    def get_pairing(arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return the arguments with which ``datasets/frames`` pairs other pictures alike."""
        return {"pair": "same"}

    def __len__(self) -> int:
        return len(self.files)

    @replaces_damaged
    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return one image as target and source; `rng` is unused.

        Shapes: target, source (H, W, 3) uint8 RGB; size (2,) float32, width and
            height of the file in pixels; name "<split>/<file>".
        """
        path = self.files[index]
        image = read_image(path)
        height, width = image.shape[:2]
        target: NDArray[np.uint8] = fit_image(image, self.image_size)[0]
        name = path.relative_to(self._folder).with_suffix("").as_posix()
        return {
            "target": target,
            "source": target.copy(),
            "size": fit_size((width, height)),
            "name": f"{self.split}/{name}",
        }
