"""Loading and building models from packages, runs and configs."""

import copy
import math
import os
from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from typing import Any

import torch
from torch import Tensor, nn

from registry.config.edits import walk
from registry.config.loader import load_config
from registry.data.out_of_distribution import load_ood_detector
from registry.errors import ConfigError
from registry.image_size import as_pair
from registry.io import checkpoint
from registry.io.run_record import read_framing
from registry.migrations.configs import migrate_architecture
from registry.migrations.runs import read_package_framing
from registry.runtime.device import select_device
from registry.runtime.modules import to_channels_last, unwrap_model
from registry.thresholds import THRESHOLDS_KEY, spell_out_thresholds
from registry.typecheck import to_plain
from zoo.catalog.entry import Entry
from zoo.catalog.model_refs import Access, parse_reference
from zoo.errors import IntegrityError, WeightsMismatchError
from zoo.models import metadata
from zoo.models.architecture import apply_overrides, build_architecture, get_architecture
from zoo.models.locate import entry_from_package, locate, locate_backbones, resolve_reference
from zoo.models.model import Model
from zoo.models.preprocess import Preprocess
from zoo.models.resource_limits import ResourceLimits
from zoo.models.runs import open_run
from zoo.package.golden_outputs import probe_landmarks
from zoo.package.reader import Package
from zoo.package.safetensors_io import read_tensors
from zoo.package.schema import check_conditions

# A backbone is built whole before the layers after those in use are removed; a ViT-B fits.
MAX_PRUNED_ELEMENTS = 1 << 27


def load(
    ref: str | os.PathLike[str],
    *,
    pretrained: bool = True,
    device: str = "cpu",
    dtype: torch.dtype | None = None,
    train: bool = False,
    overrides: Mapping[str, Any] | None = None,
    **access: Any,
) -> Model:
    """Return a trained model, built from its package or run, with checked weights.

    A backbone that the package refers to is downloaded once, after a line that names it and its
    size, and its sha256 is checked at every load.

    Args:
        ref: ``name[@revision]``, ``hf:owner/repo[@revision]``, or a path (``dir:path`` if an entry
            has that name): of a package, of the folder of a run (its config.json with last.pth,
            else best.pth), or of a checkpoint (.pth), which holds its config.
        pretrained: False returns the untrained model, like :func:`build`.
        device: where the model is put.
        dtype: the dtype of its parameters; None for float32, whatever the file stores.
        train: return it in training mode.
        overrides: dotted argument of the architecture -> value.
        **access: ``revision`` (branch, tag or commit, if not in ``ref``), ``namespace`` (the Hub
            user or organisation that is searched for entries without weights; default:
            ``KEYPOINT_ZOO_NAMESPACE``), ``offline``, ``cache_dir``, ``token`` and
            ``force``: see :class:`zoo.catalog.model_refs.Access`.

    Returns:
        A :class:`zoo.Model`, only if every check passes. Apply it with :func:`zoo.predict`.

    Raises:
        ZooError: one of the classes in zoo/errors.py; the text says what to do.
        ConfigError: the config or the checkpoint of a run cannot be read, or the GPU cannot be
            used.
    """
    options = Access(**access)
    overrides = to_plain(overrides)
    reference = parse_reference(ref, options.revision)
    if torch.device(device).type == "cuda":
        select_device(str(device))  # raises if that GPU cannot be used
    if not pretrained:
        model = build(ref, overrides=overrides, **access)
    elif reference.kind == "run":
        model = _load_run(reference.value, overrides)
    else:
        located = locate(ref, options)
        model = load_package(
            located.package, entry=located.entry, overrides=overrides, access=options
        )
        if (finder := model.entry.finder) and model.preprocess and model.preprocess.finder is None:
            model.preprocess = replace(model.preprocess, finder={"type": finder})
    if overrides:
        model.overrides = dict(overrides)
    model = model.to(device=device, dtype=dtype or torch.float32).train(train)
    if model.preprocess is not None:
        parameter = next(model.parameters())
        model.preprocess = replace(
            model.preprocess, device=str(parameter.device), dtype=parameter.dtype
        )
    return model


def build(
    ref: str | os.PathLike[str], *, overrides: Mapping[str, Any] | None = None, **access: Any
) -> Model:
    """Return the untrained model of an entry, in evaluation mode; names need no download.

    Args:
        ref, overrides, **access: as for :func:`load`.

    Raises:
        ZooError: the entry does not exist, or one of its components is not installed.
    """
    options = Access(**access)
    overrides = to_plain(overrides)
    reference, entry = resolve_reference(ref, options.revision, options.namespace)
    if reference.kind == "run":
        run = open_run(reference.value)
        state = run.state or (checkpoint.load(run.checkpoint) if run.checkpoint.is_file() else {})
        framing = read_framing(run.config, state, run.checkpoint.parent)
        model = _build_from_config(run.config, run.entry(), overrides, framing)
    elif entry is not None and entry.folder is None and entry.config is not None:
        model = _build_from_config(load_config(entry.config, entry.options), entry, overrides)
    else:
        located = locate(ref, options)
        # the real size of its backbones, not the stated one, limits what a package may allocate
        num_elements = _count_elements(located.package, read_backbones(located.package, options))
        model = _build_from_package(located.package, located.entry, overrides, num_elements)
    return model.eval()


def load_package(
    package: Package,
    *,
    entry: Entry | None = None,
    overrides: Mapping[str, Any] | None = None,
    access: Access | None = None,
) -> Model:
    """Build the model of a checked package and load its weights.

    Args:
        package: opened with its weights.
        entry: its row of the index; None derives one from the package.
        overrides: as for :func:`load`.
        access: how to fetch the backbones that it refers to.

    Raises:
        MissingArchitectureError, PluginError: a component is not installed, or is broken.
        WeightsMismatchError: names or shapes differ; nothing was loaded.
        IntegrityError: the architecture cannot be built, or a backbone has another sha256.
        NotCachedError, HubUnreachableError: a backbone is not cached and cannot be downloaded.
    """
    entry, access = entry or entry_from_package(package, "folder"), access or Access()
    pretrained = read_backbones(package, access)
    num_elements = _count_elements(package, pretrained)
    # The caller's random state must not change.
    with torch.random.fork_rng(devices=[]), _skip_random_init() if pretrained else nullcontext():
        model = _build_from_package(package, entry, overrides, num_elements)
    model.cache_dir = access.cache_dir
    model._weights_file = package.root.absolute() / "model.safetensors"
    # a backbone's file also has layers that the model lacks, such as a classifier
    referenced = {key: pretrained[key] for key in model.state_dict() if key in pretrained}
    _load_weights(
        model, referenced | read_tensors(package.weights), package.config["name"], overrides
    )
    model.ood_detector = load_ood_detector(package.config.get("usual"))
    # With overrides it is the caller's model, and the tests run those that ship with the code.
    if not overrides and entry.weights != "bundled":
        _check_inference(model, package, num_elements)
    return model


def as_model(model: Model | str | os.PathLike[str], device: str | None) -> tuple[Model, str]:
    """Return a model on a device, and its name for messages.

    A reference is loaded, by default to :func:`best_device`. A loaded model stays where it is, and
    is copied if another device is asked for.
    """
    model = unwrap_model(model)
    if not isinstance(model, Model):
        return load(model, device=str(select_device(device))), str(model)
    if device is not None:
        target = torch.empty(0, device=select_device(device)).device  # with its index
        if target != next(model.parameters()).device:
            model = copy.deepcopy(model).to(target)
    return model, model.entry.name


def best_device() -> str:
    """Return the device on which the commands run a model; see :mod:`registry.runtime.device`."""
    return str(select_device())


def _load_run(path: str, overrides: Mapping[str, Any] | None) -> Model:
    """Build the model of a run and load its weights; see :func:`load`."""
    run = open_run(path)
    state = checkpoint.load(run.checkpoint) if run.state is None else run.state
    with torch.random.fork_rng(devices=[]):  # do not change the caller's random state
        framing = read_framing(run.config, state, run.checkpoint.parent)
        model = _build_from_config(run.config, run.entry(), overrides, framing)
    weights = checkpoint.model_weights(state)  # also of parts that inference lacks, such as critics
    weights = {key: value for key, value in weights.items() if not _is_training_only(model, key)}
    _load_weights(model, weights, str(run.checkpoint), overrides)
    model.keypoints["edges"] = [list(edge) for edge in model.limbs()]  # they may be learned
    model.ood_detector = load_ood_detector(run.checkpoint.parent / "usual.json")
    model._weights_file = run.checkpoint.absolute()
    model.run_config = _with_overrides(run.config, overrides or {})
    return model


def _with_overrides(cfg: Mapping[str, Any], overrides: Mapping[str, Any]) -> dict[str, Any]:
    """Return a config with valid overrides in its model; it still names its pretrained weights."""
    model = copy.deepcopy(cfg["model"])
    for dotted, value in overrides.items():
        *parents, last = dotted.split(".")
        node = model
        for key in parents:
            node[key] = node.get(key) or {}  # the config may leave it to a default
            node = node[key]
        node[last] = value
    return {**cfg, "model": model}


def _build_from_config(
    cfg: Mapping[str, Any],
    entry: Entry,
    overrides: Mapping[str, Any] | None,
    framing: Mapping[str, Any] | None = None,
) -> Model:
    """Return the untrained model of a training config, with the metadata that a package has."""
    pipeline = build_architecture(apply_overrides(get_architecture(cfg), overrides), entry.name)
    preprocess, keypoints = metadata.describe_model(pipeline, cfg, framing)
    return Model.from_pipeline(
        pipeline,
        entry=entry._replace(task=entry.task or pipeline.task),
        keypoints=keypoints,
        preprocess=Preprocess.from_record(preprocess),
    )


def _build_from_package(
    package: Package, entry: Entry, overrides: Mapping[str, Any] | None, num_elements: int
) -> Model:
    """Return the untrained model of a package whose weights have ``num_elements`` values."""
    architecture = migrate_architecture(package.config["architecture"])
    if any(key.startswith(THRESHOLDS_KEY) for key in overrides or ()):  # a package may lack some
        stored = spell_out_thresholds(architecture["args"].get(THRESHOLDS_KEY))
        architecture = {**architecture, "args": {**architecture["args"], THRESHOLDS_KEY: stored}}
    architecture = apply_overrides(architecture, overrides)
    config = {**package.config, "architecture": architecture}
    name = config["name"]
    message = f"'{name}': its architecture is much larger than its weights. Do not use it."
    max_elements = 4 * num_elements + (1 << 22)
    nodes = (node for _, node in walk(architecture) if isinstance(node, Mapping))
    if any("weights" in node and node.get("layers") is not None for node in nodes):
        max_elements += MAX_PRUNED_ELEMENTS
    with ResourceLimits(message, max_elements, max_elements, trial=False):
        pipeline = build_architecture(architecture, name, config["plugins"])
    return Model.from_pipeline(
        pipeline,
        entry=entry,
        keypoints=config["keypoints"],
        preprocess=Preprocess.from_record(read_package_framing(config)),
        package=replace(package, config=config, weights=b"", golden=b""),
    )


def _skip_random_init() -> AbstractContextManager[Any]:
    """Return a context for building a backbone, whose random weights take longer than its file."""
    from components.layers.pretrained.backbone import SkipRandomInit

    return SkipRandomInit()


def _count_elements(package: Package, pretrained: Mapping[str, Tensor]) -> int:
    return package.num_values + sum(tensor.numel() for tensor in pretrained.values())


def _check_inference(model: Model, package: Package, num_elements: int) -> None:
    """Run a model on one image, within resource limits derived from its size and the image's.

    Neither the model nor the random state changes.

    Raises:
        IntegrityError: it fails, exceeds the limits, or contradicts its config.json.
    """
    config = package.config
    name, size = f"'{config['name']}'", config["preprocess"]["image_size"]
    max_activations = min(4096 * math.prod(as_pair(size or 64)), 1 << 27) + (1 << 22)
    max_elements = max_activations + 4 * num_elements
    message = (
        f"{name}: one image would take far more memory or time than its size suggests. Do not "
        "use it."
    )
    try:
        limits = ResourceLimits(message, max_elements, 16 * max_elements, trial=True)
        with torch.random.fork_rng(devices=[]), torch.no_grad(), limits:
            count = probe_landmarks(model, size).xy.shape[1]
            if model.ood_detector is not None and size is not None:
                model.ood_detector.remarks(model, torch.full((1, 3, *as_pair(size)), 0.5))
    except IntegrityError:
        raise
    except Exception as error:  # an architecture from a file may raise anything
        reason = f"{type(error).__name__}: {error}"
        raise IntegrityError(f"{name}: its model cannot use an image: {reason:.500}") from error
    expected_count, expected_frames = config["keypoints"]["count"], config["preprocess"]["frames"]
    count_problem = f"config.json states {expected_count} keypoints, but it finds {count}"
    frames_problem = f"config.json states {expected_frames} frames, but it takes {model.frames}"
    check_conditions(
        name,
        {count_problem: count == expected_count, frames_problem: model.frames == expected_frames},
    )


def _load_weights(
    model: nn.Module, state: Mapping[str, Tensor], name: str, overrides: Mapping[str, Any] | None
) -> None:
    """Load a file's tensors; if they do not fit, load none and raise WeightsMismatchError."""
    state = checkpoint.upgrade_state_dict(model, state)
    try:
        checkpoint.check_state_dict(state, model.state_dict(), f"'{name}'")
    except ConfigError as error:
        changes = f" Overrides: {dict(overrides)}." if overrides else ""
        raise WeightsMismatchError(f"{error}{changes} Nothing was loaded.") from error
    model.load_state_dict(state)
    to_channels_last(model.eval())


def read_backbones(package: Package, access: Access) -> dict[str, Tensor]:
    """Fetch the backbones that a package refers to; return all their tensors, by the model's keys.

    Raises:
        ZooError: see :func:`zoo.hub.download.fetch_backbones`; or a file holds no weights.
    """
    state: dict[str, Tensor] = {}
    for reference, file in locate_backbones(package, access).items():
        from components.layers.pretrained.backbone import read_backbone_weights

        try:
            tensors = read_backbone_weights(file)
        except MemoryError:
            raise
        except Exception as error:  # the package chose the file, so it may hold anything
            raise IntegrityError(
                f"'{package.config['name']}': {reference.source} does not hold the weights of a "
                f"backbone: {type(error).__name__}: {error}. Do not use the package."
            ) from error
        state |= {reference.prefix + key: tensor for key, tensor in tensors.items()}
    return state


def _is_training_only(pipeline: nn.Module, key: str) -> bool:
    """Return whether a key lies in a submodule that the pipeline has set to None."""
    module: Any = pipeline
    for name in key.split(".")[:-1]:
        if not hasattr(module, name):
            return False
        module = getattr(module, name)
        if module is None:
            return True
    return False
