"""Find out how the frames of a run are made, and which of its datasets make them otherwise."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

import torch

from registry.build import build
from registry.config.input_size import get_image_size, is_size_left_to_data
from registry.data.loader import LazyDatasets, collate, sample_fixed, to_batch
from registry.findings import Finding
from registry.framing import (
    CROP_SIZE_KEY,
    SCORED_SPLITS,
    STORED,
    WHITE,
    Framing,
    describe_dataset,
    has_same_geometry,
    is_built_in_dataset,
    stated_framing,
    stated_options,
    summarize,
    unwrap_dataset,
)
from registry.image_size import as_size
from registry.roles import DATASETS
from registry.typecheck import is_shipped


def record_framing(cfg: Mapping[str, Any], dataset: Any) -> Framing:
    """Return how the frames of a run are made.

    Args:
        cfg: its resolved config, which counts where the dataset cannot tell.
        dataset: that of ``data.train``; None if the run trains on poses alone.

    Returns:
        The record. It has an ``image_size`` only if the config's does not settle that.
    """
    record = describe_dataset(dataset)
    is_described, has_finder = bool(record), bool(list_finders(dataset)[0])
    if "fit" not in record and not has_finder:  # a finder's crops were stretched, as new ones are
        record |= stated_framing(cfg)
    if is_described or is_shipped(type(unwrap_dataset(dataset))):
        record.setdefault("background", list(WHITE))
    elif dataset is not None and is_size_left_to_data(cfg):
        size = measure_size(dataset)
        stated = {"image_size": get_image_size(cfg)}
        if size != stated:  # a transform may bring the images to that size
            transforms = build(list(cfg["data"].get("transforms", ())), "", "transforms")
            with suppress(Exception):  # the trial step reports a transform that fails
                size = stated if measure_size(dataset, transforms) == stated else size
        record |= size
    if has_finder and (store := _find_frame_source(dataset)).shows_subjects:
        record[CROP_SIZE_KEY] = store.about["image_size"]
    return record


def list_finders(dataset: Any) -> tuple[list[str], list[str]]:
    """Return the subject finders that have cropped a dataset, and what labels they depend on."""
    source = _find_frame_source(dataset)
    return getattr(source, "finders", []), getattr(source, "supervision", [])


def _find_frame_source(dataset: Any) -> Any:
    """Return the prepared set or the files that a dataset reads; None for other kinds."""
    frames = unwrap_dataset(dataset)
    if hasattr(frames, "joined_datasets"):  # the first one has the labels
        return _find_frame_source(frames.joined_datasets[0])
    return frames.frame_source() if isinstance(frames, DATASETS.get("datasets/frames")) else None


def match_prior_to_frames(cfg: Mapping[str, Any], datasets: LazyDatasets) -> None:
    """Let a built-in prior pad and crop its poses like the frames of ``data.train``."""
    prior, frames = datasets("prior"), datasets("train")
    # a user's wrapper may crop the frames in its own way
    while is_shipped(type(frames)) and hasattr(frames, "frame_dataset"):
        frames = frames.frame_dataset
    if is_shipped(type(prior)) and hasattr(prior, "match_frames"):
        sections = {name: init.get("data", {}) for name, init in cfg.get("origins", {}).items()}
        regressors = (
            n for n, data in sections.items() if data.get("prior") and not data.get("train")
        )
        prior.match_frames(frames, learned_by=next(regressors, ""))


def measure_size(dataset: Any, transforms: Sequence[Any] = ()) -> Framing:
    """Return the ``image_size`` of a dataset's first item; nothing if that has no image."""
    item = {**sample_fixed(dataset, 0), "seed": 0}
    batch = to_batch(collate([item, item]), torch.device("cpu"), transforms)
    images = batch.driving if batch.frames is None else batch.frames
    if images is None:
        return {}
    size = as_size((images.shape[-2], images.shape[-1]))
    return {"image_size": list(size) if isinstance(size, tuple) else size}


def find_differences(record: Mapping[str, Any], datasets: LazyDatasets) -> list[Finding]:
    """Return a warning for each built dataset whose frames are not made as they should be."""
    lines = _find_unapplied_options(record, datasets.data.train)
    for name in ("train", *SCORED_SPLITS):
        own = describe_dataset(datasets.built.get(name))
        stated = stated_options(getattr(datasets.data, name)).get("fit")
        if stated and own.get("fit", stated) != stated:
            message = (
                "data.{name}.fit={stated} has no effect on a prepared set, which has fit={fit}. "
                "Prepare it again with --fit {stated}."
            )
            lines.append(Finding("fit_ignored", message, name=name, stated=stated, fit=own["fit"]))
        if name in SCORED_SPLITS and _differs(own, record):
            ours = summarize(own)
            trained = summarize(record)
            example = ""
            if record.get("fit") and own.get("fit") != record["fit"]:
                example = (
                    f" Set data.{name}.fit={record['fit']} for a folder, or prepare a set again "
                    f"with --fit {record['fit']}."
                )
            message = (
                "the frames of data.{name} are {ours}, but the training frames are {trained}. "
                "Predictions follow the training frames, so the scores may not hold for them. Make "
                "the frames of both datasets alike.{example}"
            )
            lines.append(
                Finding(
                    "other_framing", message, name=name, ours=ours, trained=trained, example=example
                )
            )
    return lines


def _find_unapplied_options(record: Mapping[str, Any], train: Any) -> list[Finding]:
    """Return a warning for each option of a user's training set that counts as an augmentation."""
    message = (
        "data.train has {key}={value}, but data.test does not, so it counts as an augmentation and "
        "predictions do not apply it. If they should, state it for data.test too."
    )
    if is_built_in_dataset(train):
        return []
    applied = {"fit": "stretch", **record}
    return [
        Finding("framing_not_applied", message, key=key, value=value)
        for key, value in stated_options(train).items()
        if applied.get(key) != value
    ]


def _differs(own: Framing, record: Mapping[str, Any]) -> bool:
    background = record.get("background")
    if background not in (None, STORED) and own.get("background", background) != background:
        return True
    return "fit" in own and not has_same_geometry(own, record)
