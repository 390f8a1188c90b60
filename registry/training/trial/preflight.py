"""Check all stages before training starts, since a later stage may not begin for days."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from registry.build import build, build_model, is_component, resolve
from registry.composition.inferences import get_notes
from registry.config.edits import walk
from registry.config.runner_keys import runner_settings
from registry.config.sections import check_effort, is_recipe, parse_section
from registry.data.digests import check_finished_run
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError, MissingWeightsError
from registry.runtime.distributed import show_status
from registry.training.engine.custom_hooks import build_hooks
from registry.training.engine.dashboards import Dashboards
from registry.training.initial_weights import (
    FindWeights,
    InitialWeights,
    load_initial_weights,
    match_initial_weights,
)
from registry.training.stages import Stage, find_init_dirs
from registry.training.trial.dry_run import dry_run
from registry.typecheck import get_arguments

WEIGHT_ARGUMENTS = ("weights", "trunk")  # a string there names a download or a file
SECTIONS = ("model", "losses", "evaluate", "data")


def try_stages(stages: Sequence[Stage], find_weights: FindWeights | None = None) -> None:
    """Read the data of each stage, fetch its pretrained weights, and take its trial step.

    Only download caches are written.

    Args:
        stages: from ``list_stages``.
        find_weights: reads the models of the zoo that ``train.init`` names.

    Raises:
        ConfigError: an input is missing or unusable, a step fails, initial weights will not fit, or
            the data of a trained init config have changed.
    """
    first, *waiting = stages
    for stage in stages:  # a program may have changed its config since that was loaded
        check_effort(stage.cfg)
    for stage in filter(lambda each: each.is_new, stages):
        planned = {each.work_dir: each.cfg for each in stages}
        pending = {name: planned[folder] for name, folder in stage.pending.items()}
        stage.cfg = match_initial_weights(stage.cfg, stage.init_root, find_weights, pending)
    if stages[-1].is_new:
        _check_init_data(stages[-1].cfg, stages[-1].init_root)
    for stage in reversed(stages):  # so that a shared mistake is reported for the user's config
        with stage.name_errors():
            _try_stage(stage)
        if stage is not first:  # decoded videos would fill the memory until its turn
            stage.datasets = None
    # Check the hooks and initial weights of the later stages. The first stage needs no such check,
    # since its job is built next.
    models = {s.work_dir: build_model(s.cfg, to_fill=True) for s in stages if waiting}
    stand_ins = {
        folder: InitialWeights(folder.name, model.state_dict()) for folder, model in models.items()
    }
    for stage in waiting:
        with stage.name_errors():
            _check_start(stage, models[stage.work_dir], stand_ins, find_weights)


def _try_stage(stage: Stage) -> None:
    show_status("reading the data ...")
    stage.datasets = LazyDatasets(parse_section(stage.cfg, "data"))
    for split in ("train", "prior", "val"):  # missing data are reported before any download
        stage.datasets(split)
    _fetch_weights(stage)
    if not stage.is_new:
        return
    for note in get_notes(stage.cfg):
        stage.say(f"{stage.prefix}{note}")
    if stage.trial_step and not is_recipe(stage.cfg):
        show_status("trying the model ...")
        stage.warnings = dry_run(stage.cfg, stage.datasets, stage.draws)


def _check_start(
    stage: Stage, model: Any, stand_ins: Mapping[Path, InitialWeights], find: FindWeights | None
) -> None:
    """Build the hooks and dashboards of a stage, and load its initial weights or stand-ins."""
    if not is_recipe(stage.cfg):  # a recipe has no training loop
        build_hooks(stage.cfg)
        Dashboards(runner_settings(stage.cfg).get("visualizer"), Path())
    if stage.is_new:
        untrained = {name: stand_ins[folder] for name, folder in stage.pending.items()}
        load_initial_weights(model, stage.cfg, stage.init_root, find, untrained)


def _check_init_data(cfg: Mapping[str, Any], init_root: Path) -> None:
    """Raise ConfigError if the run of an init config was trained on data that have changed."""
    for name, folder in find_init_dirs(cfg, init_root).items():
        init_cfg = cfg["origins"][name]
        if (folder / "last.pth").is_file():
            advice = "It is the run of train.init: move it away to train it again."
            check_finished_run(init_cfg, folder, advice)
        _check_init_data(init_cfg, init_root)


def _fetch_weights(stage: Stage) -> None:
    """Download or check pretrained weights, by building each distinct component that has some."""
    names = SECTIONS if stage.is_new else SECTIONS[1:]  # a checkpoint holds the model's weights
    components = [c for name in names for c in _pretrained_components(stage.cfg.get(name), name)]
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
            keys = [key for key, other, _ in components if other == node]
            options = " ".join(f"{stage.prefix}{key}.{argument}=FILE" for key in keys)
            advice = f"On the command line: --cfg-options {options}"
            if all(key.startswith("losses.") for key in keys):
                random = options.replace("=FILE", "=random")
                advice = f"Random filters need no download: --cfg-options {random}. {advice}"
            raise ConfigError(f"{error} {advice}") from error


def _pretrained_components(section: Any, name: str) -> Iterator[tuple[str, Any, str]]:
    """Yield key, config and weight argument of components that read weights, inner ones first."""
    for path, node in sorted(walk({name: section}), key=lambda item: -item[0].count(".")):
        if not is_component(node):
            continue
        parameters = get_arguments(resolve(node["type"], path)) or {}
        for argument in WEIGHT_ARGUMENTS:
            source = node.get(argument, getattr(parameters.get(argument), "default", None))
            if isinstance(source, str) and source != "random":
                yield path, node, argument
