"""The unpaired poses that a model's package holds, with which that model is tuned."""

from components.datasets.poses import Poses
from registry.roles import DATASETS
from zoo.catalog.index import find_entry
from zoo.package.reader import POSES_FILE, open_package


@DATASETS.register_module("datasets/model_poses")
class ModelPoses(Poses):
    """Poses like those that a model has learned from, placed as in its crops.

    They have the names, limbs and sides of the model's keypoints.

    Args:
        model: a bundled model with a prior, such as ``keypointgan-faces``.
        mirror: as for ``datasets/poses``.

    Raises:
        FileNotFoundError: its package holds no poses.

    Source: keypointgan sec 5.1
    """

    def __init__(self, *, model: str, mirror: bool = False) -> None:
        entry = find_entry(model)
        if entry.folder is None or not (file := entry.folder / POSES_FILE).is_file():
            raise FileNotFoundError(
                f"datasets/model_poses: '{model}' holds no poses. Name a file of them in --poses."
            )
        keypoints = open_package(entry.folder, weights=False).config["keypoints"]
        super().__init__(
            source=str(file),
            edges=tuple(map(tuple, keypoints["edges"])),
            flip_pairs=tuple(map(tuple, keypoints["flip_pairs"])),
            mirror=mirror,
            units="fractions",
            reframe=False,
        )
