"""``data.finder``: a run learns from crops around the subject of each picture, and is scored there.

The finder is the model's own ``instance_detector``, which cuts the same crops in prediction, or a
detector that the config names. One that can learn its subject does so from ``data.train`` first.
"""

from collections.abc import Mapping
from functools import partial
from typing import Any

import numpy as np

from registry.build import build
from registry.config.sections import parse_section
from registry.data.feature_cache import use_feature_cache
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError
from registry.framing import unwrap_dataset
from registry.instances import MIN_SUBJECT_SCORE
from registry.runtime.progress import write_line
from registry.signatures import find_method
from registry.type_aliases import Array

NO_SUBJECT = (
    "data.{split}: the model finds no {noun} in these pictures. If they are crops already, set "
    "data.finder=None. A bundled model finds only its own kind of subject; keypointgan_photos and "
    "factorized_photos learn any."
)


def learn_subject(datasets: LazyDatasets, finder: Any) -> None:
    """Fit a finder to ``data.train``, if it is of the kind that learns and has not yet done so."""
    if getattr(finder, "is_fitted", True):
        return
    frames = unwrap_dataset(datasets("train"))
    if hasattr(frames, "crop_to_subjects"):  # generated figures have no whole pictures
        with use_feature_cache(None):
            finder.learn_pictures(frames)


def crop_to_subjects(datasets: LazyDatasets, pipeline: Any, cfg: Mapping[str, Any]) -> None:
    """Let each dataset give crops from now on, if ``data.finder`` says so and they do not yet.

    Raises:
        ConfigError: the model has no finder, or a dataset shows no subject.
    """
    node = datasets.data.finder
    if node is None or datasets.has_conversion:
        return
    if isinstance(node, Mapping):
        finder = build(dict(node), "data.finder", "detectors")
    elif (finder := getattr(pipeline, "instance_detector", None)) is None:
        raise ConfigError("data.finder: the model has no instance_detector. Name a detector.")
    learn_subject(datasets, finder)
    settings = parse_section(cfg, "evaluate")
    limits = {"train": datasets.data.train_size, "fit": settings.fit_items}

    def crop(split: str, dataset: Any) -> Any:
        with use_feature_cache(None):  # so that it finds what it does in prediction
            limit = limits.get(split, settings.max_items)
            return _crop(dataset, getattr(datasets.data, split), finder, split, limit)

    datasets.convert_with(crop)


def _crop(dataset: Any, node: Any, finder: Any, split: str, limit: int | None) -> Any:
    """Return a dataset of crops in place of one of frames, whose config is ``node``.

    Any other dataset stays as it is.
    """
    if hasattr(dataset, "frame_dataset"):  # built again, since the clips and their frames change
        inner = _crop(dataset.frame_dataset, node["frame_dataset"], finder, split, None)
        return build({**node, "frame_dataset": inner}, f"data.{split}", "datasets")
    if (crop_frames := find_method(dataset, "crop_to_subjects")) is None:
        return dataset
    # A score must count the pictures in which the finder fails, and a training needs none of them.
    cropped, num_found, count = crop_frames(partial(_find_largest, finder), limit, split != "train")
    noun = getattr(finder, "noun", "subject")
    if not num_found and split == "train":
        raise ConfigError(NO_SUBJECT.format(split=split, noun=noun))
    if num_found < count:
        is_left_out = split == "train" and dataset.pair in ("same", "clip")
        fate = "are left out" if is_left_out else "are used whole"
        write_line(
            f"data.{split}: {count - num_found} of {count} frames show no {noun}, and {fate}"
        )
    return cropped


def _find_largest(finder: Any, picture: Array) -> Array | None:
    [found] = finder.find_instances([picture], MIN_SUBJECT_SCORE, 1.0)
    if not len(found):
        return None
    largest = found.sides.argmax()
    return np.append(found.centers[largest], found.sides[largest])
