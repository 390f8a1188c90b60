"""Fetch or check all inputs of a run, and of the runs that it starts from, before the first step.

A config with ``train.init`` is built only after its init configs have been trained, which can take
days.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from registry._compat.former_recipe import config_to_start, replaces_random_vgg
from registry.build import build, build_model, is_component, resolve
from registry.config import init_from
from registry.config.runner_keys import runner_settings
from registry.config.sections import is_recipe, parse_section
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError
from registry.io import checkpoint, provenance
from registry.io.downloads import MissingWeightsError
from registry.training.custom_hooks import build_hooks
from registry.training.dashboards import Dashboards
from registry.training.dry_run import dry_run
from registry.training.initial_weights import (
    FindWeights,
    InitialWeights,
    load_initial_weights,
    read_weights,
)
from registry.training.resume_checks import untrained_init_configs
from registry.training.work_dir import digest_training_data
from registry.typecheck import get_arguments

WEIGHT_ARGUMENTS = ("weights", "trunk")  # a string there names a download or a file
SECTIONS = ("model", "losses", "evaluate", "data")
SPLITS = ("train", "prior", "val", "fit", "test")


def check_inputs(
    cfg: Mapping[str, Any],
    work_dir: Path,
    *,
    resuming: bool,
    init_root: Path | None = None,
    find_weights: FindWeights | None = None,
) -> Any:
    """Fetch the pretrained weights of a run and its untrained init configs; check their data.

    The data of a run that needs neither are left to :class:`registry.training.job.Job`, which
    reads them before the first step. Only download caches are written, and the states of the random
    number generators are preserved.

    Args:
        cfg: resolved config.
        work_dir: folder of its run.
        resuming: the run continues from a checkpoint, so its init configs are not needed.
        init_root: holds the folders of its init configs; by default, they are beside ``work_dir``.
        find_weights: reads the models of the zoo that ``train.init`` names.

    Returns:
        The dataset ``data.train`` if it was built and no other run comes first, else None. Building
        it again would decode all its videos again.

    Raises:
        ConfigError: an input is missing or unusable, or the data of a trained init config have
            changed. For pretrained weights, the message names the ``--cfg-options`` key that takes
            a local file.
    """
    init_root = init_root or work_dir.parent
    runs = {"": cfg} if resuming else dict(_pending_runs(cfg, work_dir, init_root, find_weights))
    sections = SECTIONS[1:] if resuming else SECTIONS  # a checkpoint holds the model's weights
    rng_state = checkpoint.get_rng_state()
    try:
        if not resuming:
            _check_init_data(cfg, init_root)
        components = [
            component
            for prefix, run_cfg in runs.items()
            for name in sections
            for component in _pretrained_components(run_cfg.get(name), prefix + name)
        ]
        # missing data are reported at once, not after a download
        train_dataset = _check_data(runs) if components or len(runs) > 1 else None
        # a new run can do without the ResNet-18 of its loss; see config_to_start
        _check_weights([c for c in components if resuming or not replaces_random_vgg(c[1])])
    finally:
        checkpoint.set_rng_state(rng_state)
    return train_dataset


def try_pending_runs(
    cfg: Mapping[str, Any],
    work_dir: Path,
    init_root: Path,
    find_weights: FindWeights | None,
    draws: bool = False,
) -> None:
    """Take a trial step of a run and of its untrained init configs, before any of them is trained.

    A run without such configs is left to its ``Job``. The arguments are those of
    :func:`check_inputs`, and ``draws`` is that of ``dry_run``.

    Raises:
        ConfigError: a step fails, or the weights of an init config will not fit their part.
    """
    runs = dict(_pending_runs(cfg, work_dir, init_root, find_weights))
    for prefix, run_cfg in runs.items() if len(runs) > 1 else ():
        if is_recipe(run_cfg):  # it has no steps
            continue
        try:
            dry_run(config_to_start(run_cfg), draws=draws and not prefix)
            untrained = {
                name: InitialWeights(name, build_model(init_cfg, to_fill=True).state_dict())
                for name, _, init_cfg in untrained_init_configs(run_cfg, work_dir, init_root)
            }
            if init_from.init_sources(run_cfg):
                pipeline = build_model(run_cfg, to_fill=True)
                load_initial_weights(pipeline, run_cfg, init_root, find_weights, untrained)
        except ConfigError as error:
            if not prefix:
                raise
            raise ConfigError(f"{prefix.rstrip('.')}: {error}") from error


def _pending_runs(
    cfg: Mapping[str, Any],
    work_dir: Path,
    init_root: Path,
    find: FindWeights | None,
    prefix: str = "",
) -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Yield a config and all init configs still to be trained, each with its option prefix."""
    yield prefix, cfg
    for name in init_from.init_sources(cfg):
        if name not in cfg.get("origins", {}):  # it has no config, so it cannot be trained here
            read_weights(name, init_root, find)
    for name, folder, init_cfg in untrained_init_configs(cfg, work_dir, init_root):
        yield from _pending_runs(init_cfg, folder, folder.parent, find, f"{prefix}origins.{name}.")


def _check_init_data(cfg: Mapping[str, Any], init_root: Path) -> None:
    """Raise ConfigError if the run of an init config was trained on data that have changed."""
    for name in init_from.init_config_names(cfg):
        folder, init_cfg = init_root / name, cfg.get("origins", {}).get(name)
        if init_cfg is None or not (folder / "last.pth").is_file():
            continue
        if provenance.read_record(folder).get("inputs"):
            try:
                inputs = digest_training_data(LazyDatasets(parse_section(init_cfg, "data")), folder)
            except (ConfigError, OSError):  # a finished run is of use without its data
                inputs = {}
            advice = "It is the run of train.init: move it away to train it again."
            provenance.check_unchanged(folder, inputs, advice)
        _check_init_data(init_cfg, init_root)


def _check_weights(components: Sequence[tuple[str, Mapping[str, Any], str]]) -> None:
    """Build each distinct component that reads pretrained weights, and discard it."""
    checked = []
    for path, node, argument in components:
        if node in checked:
            continue
        checked.append(node)
        try:
            build(node, path)
        except ConfigError as error:
            if not isinstance(error.__cause__, (MissingWeightsError, OSError)):
                raise
            options = " ".join(
                f"{key}.{argument}=FILE" for key, other, _ in components if other == node
            )
            raise ConfigError(f"{error} On the command line: --cfg-options {options}") from error


def _pretrained_components(node: Any, path: str) -> Iterator[tuple[str, Mapping[str, Any], str]]:
    """Yield key, config and weight argument of components that read weights, inner ones first."""
    if isinstance(node, (list, tuple)):
        node = dict(enumerate(node))
    if not isinstance(node, Mapping):
        return
    for key, value in node.items():
        yield from _pretrained_components(value, f"{path}.{key}")
    if is_component(node):
        parameters = get_arguments(resolve(node["type"], path)) or {}
        for argument in WEIGHT_ARGUMENTS:
            source = node.get(argument, getattr(parameters.get(argument), "default", None))
            if isinstance(source, str) and source != "random":
                yield path, node, argument


def _check_data(runs: Mapping[str, Mapping[str, Any]]) -> Any:
    """Build the datasets, hooks and dashboards of runs; return ``data.train`` of a single one."""
    checked, train_dataset = [], None
    for prefix, cfg in runs.items():
        data = parse_section(cfg, "data")
        datasets = LazyDatasets(data)
        for split in SPLITS:
            node = getattr(data, split)
            unused = split in ("fit", "test") and not cfg.get("evaluate")
            if not (unused or node in checked or datasets.absence(split)):
                checked.append(node)
                dataset = build(node, f"{prefix}data.{split}", "datasets")
                if split == "train" and len(runs) == 1:
                    train_dataset = dataset
                del dataset  # before the next one takes its memory
        if is_recipe(cfg):  # it has no steps
            continue
        try:
            build_hooks(cfg)
            Dashboards(runner_settings(cfg).get("visualizer"), Path())
        except ConfigError as error:
            raise ConfigError(f"{prefix}{error}") from error
    return train_dataset
