"""``data.finder``: a run learns from crops around the subject of each picture, and is scored there.

The finder is the model's own ``instance_detector``, which cuts the same crops in prediction, or a
detector that the config names. One that can learn its subject does so from ``data.train`` first.
"""

import hashlib
import inspect
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import torch

from registry.build import build
from registry.composition.misfit import get_node
from registry.config.sections import parse_section
from registry.data.feature_cache import FeatureCache, use_feature_cache
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError
from registry.framing import unwrap_dataset
from registry.instances import MIN_SUBJECT_SCORE
from registry.runtime.precision import installation_tag
from registry.runtime.progress import write_line
from registry.signatures import find_method
from registry.type_aliases import Array

Search = Callable[[Array], Array | None]  # from a picture to x, y and side of its subject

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
    search = _make_search(finder, (node, get_node(cfg, "model.instance_detector")))
    noun = getattr(finder, "noun", "subject")
    settings = parse_section(cfg, "evaluate")
    limits = {"train": datasets.data.train_size, "fit": settings.fit_items}

    def crop(split: str, dataset: Any) -> Any:
        with use_feature_cache(None):  # so that it finds what it does in prediction
            limit = limits.get(split, settings.max_items)
            return _crop(dataset, getattr(datasets.data, split), search, noun, split, limit)

    datasets.convert_with(crop)


def _crop(dataset: Any, node: Any, search: Search, noun: str, split: str, limit: int | None) -> Any:
    """Return a dataset of crops in place of one of frames, whose config is ``node``.

    Any other dataset stays as it is.
    """
    if hasattr(dataset, "frame_dataset"):  # built again, since the clips and their frames change
        inner = _crop(dataset.frame_dataset, node["frame_dataset"], search, noun, split, None)
        return build({**node, "frame_dataset": inner}, f"data.{split}", "datasets")
    if (crop_frames := find_method(dataset, "crop_to_subjects")) is None:
        return dataset
    # A score must count the pictures in which the finder fails, and a training needs none of them.
    cropped, num_found, count = crop_frames(search, limit, split != "train")
    if not num_found and split == "train":
        raise ConfigError(NO_SUBJECT.format(split=split, noun=noun))
    if num_found < count:
        is_left_out = split == "train" and dataset.pair in ("same", "clip")
        fate = "are left out" if is_left_out else "are used whole"
        write_line(
            f"data.{split}: {count - num_found} of {count} frames show no {noun}, and {fate}"
        )
    return cropped


def _make_search(finder: Any, settings: object) -> Search:
    """Return a finder's search. That of a network is cached, so that a resumed run starts soon."""
    search = partial(_find_largest, finder)
    if isinstance(finder, torch.nn.Module):
        search = partial(FeatureCache().recall, search, _identify(finder, settings))
    return lambda picture: square if (square := search(picture)).size else None


def _identify(finder: torch.nn.Module, settings: object) -> str:
    """Return a hash of all that decides what a finder finds."""
    digest = hashlib.sha256(repr((settings, installation_tag())).encode())
    with suppress(OSError, TypeError):  # a class from a notebook has no file
        digest.update(Path(inspect.getfile(type(finder))).read_bytes())  # its author may edit it
    for tensor in finder.state_dict().values():
        digest.update(tensor.cpu().flatten().contiguous().view(torch.uint8).numpy())
    return digest.hexdigest()


def _find_largest(finder: Any, picture: Array) -> Array:
    """Return x, y and side of the largest subject in a picture; nothing if there is none."""
    [found] = finder.find_instances([picture], MIN_SUBJECT_SCORE, 1.0)
    if not len(found):
        return np.zeros(0)
    largest = found.sides.argmax()
    return np.append(found.centers[largest], found.sides[largest])
