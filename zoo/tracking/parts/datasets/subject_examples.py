"""The frames in which a teacher has drawn one subject, as a finder collects them."""

from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.resize import DEFAULT_CROP_SCALE
from registry.data.map_style import MapStyleDataset
from registry.roles import DATASETS
from zoo.tracking.finders.students.examples import load_examples
from zoo.tracking.finders.students.views import Views


@DATASETS.register_module("datasets/subject_examples")
class SubjectExamples(MapStyleDataset):
    """The views of ``datasets/subject_views``, of a file that ``detectors/student`` has written.

    Their only point is the centroid of the mask, so half of them are mirrored.

    Args:
        file: of the examples.
        image_size: side of the views.
        rotation: the most degrees by which a view is turned.

    Attributes:
        pseudo_labelled: tells the loader that its keypoints are no annotations to be withheld.
        crop_scale: side of the window around the subject, in its lengths.

    Raises:
        FileNotFoundError: there is no such file.

    Source: none
    """

    pseudo_labelled = True
    random_target = False
    keypoint_names = ("centroid",)
    crop_scale = DEFAULT_CROP_SCALE

    def __init__(self, *, file: str, image_size: int, rotation: float = 15.0) -> None:
        if not Path(file).is_file():
            raise FileNotFoundError(
                f"there is no '{file}'. `keypoint-zoo prepare video` writes such a file for a long "
                "recording, and trains on it."
            )
        self.source_files = [Path(file)]
        self.examples = load_examples(Path(file))
        self._views = Views(self.examples, image_size, self.crop_scale, rotation, mirror=True)

    def __len__(self) -> int:
        return len(self.examples)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return the window around the subject, as ``datasets/subject_views`` does."""
        return self._views.plain(index) | {"name": f"examples/{index:06d}"}

    def sample_with_masks(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return a random view for training."""
        return self._views.draw(index, rng) | {"name": f"examples/{index:06d}"}
