"""Give all configs of a comparison the same clips, poses and labelled test frames."""

import glob
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import numpy as np

from components.datasets.frames import Frames
from registry.composition.misfit import get_node
from registry.config.data_override import locate_data
from registry.config.files import read_config
from registry.config.loaded import ConfigRef
from registry.config.loader import load_config
from registry.config.locations import locate_config
from registry.errors import ConfigError
from registry.findings import Finding
from registry.framing import unwrap_node
from registry.type_aliases import Array, PathLike
from registry.wording import format_count, list_some
from zoo.training.comparison.held_out_poses import find_held_out_poses
from zoo.training.comparison.individuals import describe_guess, guess_individuals, read_individuals
from zoo.training.pose_placement import PROBE_SIZE, build_quietly, place_poses
from zoo.training.tuning import PLACEMENT_KEYS

TEST_SHARE = 0.3  # of the labelled clips
SHARED_METRIC = {"type": "metrics/regression"}  # suits discovered and named points alike
DIRECT_METRIC = "metrics/keypoint_error"
SCORING_KEYS = ("data.fit", "data.test", "evaluate")
FRAME_ARGUMENTS = ("type", "root", "image_size", "fit", "crop")  # scored frames are made alike


@dataclass(frozen=True)
class SharedData:
    """The data of all runs.

    Attributes:
        source: the argument ``data`` of :func:`registry.config.loader.load_config`.
        train, fit, test: further arguments of these ``datasets/frames``; empty without labels.
        label_names: the names of the labelled keypoints.
        prior: arguments of ``datasets/poses``, for the configs that have one; empty without poses.
        notes: what was chosen for the user.
    """

    source: PathLike | None = None
    train: Mapping[str, Any] = field(default_factory=dict)
    fit: Mapping[str, Any] = field(default_factory=dict)
    test: Mapping[str, Any] = field(default_factory=dict)
    label_names: Sequence[str] = ()
    prior: Mapping[str, Any] = field(default_factory=dict)
    notes: Sequence[Finding] = ()

    def load_config(self, config: ConfigRef, options: Mapping[str, Any]) -> dict[str, Any]:
        """Return a resolved config on these data; the user's ``options`` have the last word."""
        written, own = _read(config), {f"data.train.{k}": v for k, v in self.train.items()}
        if "data.train.half" in own.keys() & options:
            raise ConfigError("data.train.half: the second half is the test set. Leave it out.")
        if self.prior and takes_poses(written):
            own |= {f"data.prior.{name}": value for name, value in self.prior.items()}
            is_placed = get_node(written, "data.prior.fit") == "square"  # as its finder's crops
            if is_placed or any(key in options for key in PLACEMENT_KEYS):
                own = {key: value for key, value in own.items() if key not in PLACEMENT_KEYS}
        options = dict(options)
        for key in [key for key in own if key.endswith(".exclude")]:  # what is held out stays so
            dataset = unwrap_node(get_node(written, key.removesuffix(".exclude")) or {})
            theirs = options.pop(key, dataset.get("exclude")) or ()
            own[key] = [*own[key], *([theirs] if isinstance(theirs, str) else theirs)]
        if not self.test:
            return load_config(config, {**own, **options}, data=self.source)
        scoring = {key: value for key, value in options.items() if key.startswith(SCORING_KEYS)}
        others = {key: value for key, value in options.items() if key not in scoring}
        cfg = load_config(config, {**own, **others}, data=self.source)
        return load_config(self._with_scoring(cfg), scoring)

    def _with_scoring(self, cfg: dict[str, Any]) -> dict[str, Any]:
        frames = unwrap_node(cfg["data"]["train"])
        frames = {name: frames[name] for name in FRAME_ARGUMENTS if name in frames}
        data = {key: value for key, value in cfg["data"].items() if key not in ("val", "optional")}
        cfg["data"] = {**data, "fit": {**frames, **self.fit}, "test": {**frames, **self.test}}
        metrics = {"regression": SHARED_METRIC}
        if set(cfg.get("keypoint_names") or ()) & set(self.label_names):
            metrics["direct"] = {"type": DIRECT_METRIC}
        cfg["evaluate"] = {"metrics": metrics}
        return cfg


def takes_poses(config: ConfigRef) -> bool:
    """Return whether a config learns from poses."""
    return bool(get_node(_read(config), "data.prior"))


def _read(config: ConfigRef) -> Mapping[str, Any]:
    if isinstance(config, (str, os.PathLike)):
        return read_config(locate_config(config), {})
    return config if isinstance(config, Mapping) else dict(config.to_dict())


def share_data(
    data: PathLike | None,
    labels: PathLike | None,
    poses: PathLike | None,
    needs_poses: bool,
    groups: PathLike | None = None,
) -> SharedData:
    """Choose the test frames, and keep them and their poses out of the training.

    Args:
        data, labels, poses, groups: as for :func:`zoo.compare`.
        needs_poses: a config learns from poses.

    Raises:
        ConfigError: a file cannot be read, or would not be used.
    """
    if poses is not None and not needs_poses:
        raise ConfigError(
            "--poses: none of these configs learns from poses. Add keypointgan_video, or leave "
            "them out."
        )
    if groups is not None and labels is None:
        raise ConfigError("--groups divides the labelled clips. Give --labels too.")
    if labels is None and poses is None:
        return SharedData(data)
    if data is None or locate_data(data) is not None:
        raise ConfigError(
            "--labels and --poses need the clips that they are for. Give their folder, a video or "
            "a prepared set as --data."
        )
    node = {"type": "datasets/frames", "root": os.path.expanduser(data), "image_size": PROBE_SIZE}
    labelled: dict[str, Any] = {}
    if labels is not None:
        labelled = {"annotations": os.path.expanduser(labels), "labelled_only": True}
    labelled["pair"] = "same"
    frames = build_quietly({**node, **labelled}, "--labels" if labels else "--data")

    notes: list[Finding] = []
    splits: dict[str, Any] = {}
    if labels is not None:
        train, test, first_held_out, remarks = _hold_out(frames, groups)
        splits = {"train": train, "fit": labelled | train, "test": labelled | test}
        notes += remarks
    prior: dict[str, Any] = {}
    if needs_poses:
        if poses is None:
            message = "without --poses, the labels of the training frames serve as unpaired poses"
            notes.append(Finding("labels_as_poses", message, "note"))
        prior = {"source": os.path.expanduser(poses or str(labels))}
        if labels is not None:
            root = Path(data).expanduser()
            prior["exclude"], remarks = find_held_out_poses(
                prior["source"], frames, root, first_held_out, are_labels=poses is None
            )
            notes += remarks
        placement, remarks = place_poses(prior, frames)
        prior |= placement
        notes += remarks
    return SharedData(data, label_names=frames.keypoint_names, prior=prior, notes=notes, **splits)


def _hold_out(
    frames: Frames, groups: PathLike | None
) -> tuple[dict[str, Any], dict[str, Any], Array, list[Finding]]:
    """Return the arguments that select the training and the test frames, and notes on them.

    The array (C,) has the frame of each clip from which on it is held out. Whole clips are, since
    neighbouring frames are nearly equal, and with them all other clips of their individual.
    """
    source = frames.frame_source()
    starts = np.cumsum(source.lengths) - source.lengths
    clips = np.searchsorted(starts, source.labelled, side="right") - 1
    labelled, names = np.unique(clips).tolist(), source.names()
    if groups is None:
        individuals = guess_individuals(names, labelled)
    else:
        individuals = read_individuals(groups, names)
        if len({individuals[clip] for clip in labelled}) < 2:
            raise ConfigError(
                "--groups: all labelled clips show one individual. Label another one, or leave "
                "out --groups to score on that individual's last clips."
            )
    if len(labelled) > 1:
        # in the order of their individuals, so that few of these hold the last clips
        order = list(dict.fromkeys(individuals[clip] for clip in labelled))
        labelled.sort(key=lambda clip: order.index(individuals[clip]))
        last = {individuals[c] for c in labelled[-max(round(TEST_SHARE * len(labelled)), 1) :]}
        last -= {individuals[labelled[0]]}
        held_out = [name for name, individual in zip(names, individuals) if individual in last]
        patterns = list(map(glob.escape, held_out))
        note = Finding(
            "held_out_clips",
            "kept out of the training, to score all runs: {count} ({clips})",
            "note",
            count=format_count(len(held_out), "clip"),
            clips=list_some(held_out),
        )
        first_held_out = np.where(np.isin(names, held_out), 0, source.lengths)
        notes = [note, describe_guess(names, held_out)] if groups is None else [note]
        return {"exclude": patterns}, {"include": patterns}, first_held_out, notes

    middles, name = (source.lengths + 1) // 2, names[labelled[0]]
    if len(set(source.labelled >= (starts + middles)[clips])) < 2:
        raise ConfigError(
            f"--labels: all labelled frames lie in one half of '{name}'. A score is fitted on "
            "some frames and measured on others, so label both halves, or another clip."
        )
    message = "scored on the second half of {clip}; the runs learn from the first half of each clip"
    note = Finding("held_out_half", message, "note", clip=name)
    return {"half": "first"}, {"half": "second"}, middles, [note]


def share_a_metric(configs: Sequence[dict[str, Any]]) -> None:
    """If configs have no metric in common, give one's regression to the others, in place."""
    metrics = [get_node(cfg, "evaluate.metrics") or {} for cfg in configs]
    if set.intersection(*map(set, metrics)):
        return
    named = (item for each in metrics for item in each.items())
    shared = next(({k: v} for k, v in named if v["type"] == SHARED_METRIC["type"]), {})
    for cfg, own in zip(configs, metrics):
        if own and get_node(cfg, "data.fit") and get_node(cfg, "data.test"):
            cfg["evaluate"]["metrics"] = shared | own
