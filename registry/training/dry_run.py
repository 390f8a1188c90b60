"""A trial step on two items before training: a mistake costs seconds and leaves no folder.

Constructors check their own arguments. Whether the feature maps of one component fit the next
depends on all components and on the image size, so only a forward pass can tell.
"""

from __future__ import annotations

import warnings
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from registry.build import build, build_model, is_component, without_pretrained
from registry.config.input_size import get_image_size
from registry.config.runner_keys import runner_settings
from registry.config.sections import Data, Train, parse_section
from registry.contract import MissingFieldError
from registry.data.loader import LazyDatasets, collate, iter_batches, to_batch, training_items
from registry.errors import GPU_MEMORY_ADVICE, ConfigError, as_run_error, did_you_mean, format_error
from registry.evaluation.evaluator import (
    applicable_metrics,
    build_metrics,
    copy_metric,
    make_predictor,
    update_metric,
)
from registry.runtime.device import select_device
from registry.runtime.memory_format import to_channels_last
from registry.training.optimizer import build_optimizer, build_schedulers, get_optimizer_config
from registry.training.step import TrainModule, build_optim_wrapper

if TYPE_CHECKING:
    from registry.evaluation.evaluator import Metrics

# Arguments that must equal the side of the images.
SIZE_ARGUMENTS = ("image_size", "prior_image_size")
SIZE_MULTIPLES = (2, 4, 8, 16, 32, 64)  # suggested image sizes are multiples of these


def dry_run(
    cfg: Mapping[str, Any],
    datasets: LazyDatasets | None = None,
    metrics: Metrics | None = None,
) -> None:
    """Pass two training items through pipeline and losses of a config, with fresh weights.

    The optimizer is built, and the metrics are run on an item of ``data.test``. This does not
    change the random numbers that training draws afterwards.

    Args:
        cfg: resolved config; what ``train.init`` names need not be trained yet.
        datasets: those of the config, if already built.
        metrics: the metrics that will be scored, if already built.

    Raises:
        ConfigError: a part cannot process the items; the text names it and, if the image size is
            the reason, the nearest sizes that work.
        RunError: the GPU cannot be used.
    """
    data: Data = parse_section(cfg, "data")
    settings: Train = parse_section(cfg, "train")
    datasets = datasets or LazyDatasets(data)
    train_items = training_items(datasets, settings.seed)
    if metrics is None and cfg.get("evaluate"):
        metrics, _ = applicable_metrics(build_metrics(cfg), datasets)
    components = {f"data.{name}": dataset for name, dataset in datasets.built.items()}
    cuda, arrays = select_device().type == "cuda", None
    devices = [torch.cuda.current_device()] if cuda else []
    with torch.random.fork_rng(devices), warnings.catch_warnings():
        warnings.simplefilter("ignore")  # a mistake is reported once, by the error below
        try:
            arrays = collate([train_items[0], train_items[1]])
            module = _build_module(cfg)
            components |= {f"data.transforms.{i}": part for i, part in enumerate(module.transforms)}
            components |= {name: part for name, part in module.named_modules() if name}
            for name in settings.init:
                get_submodule(module.pipeline, name)
            module(**arrays)
            if metrics:
                _try_metrics(module.pipeline, metrics, datasets, cfg)
            _try_optimizer(module.pipeline, cfg, settings)
            return
        except (ConfigError, MissingFieldError, OSError):  # these already say what and where
            raise
        except (Exception, SystemExit) as error:  # a plugin may call exit()
            component, message = (
                _find_failing_component(error, components, cfg),
                format_error(error),
            )
            module, components, size = None, {}, get_image_size(cfg)
            if isinstance(error, MemoryError) or "memory" in message.lower():
                hint = f"Two images of {size} x {size} do not fit into memory. Lower image_size."
                hint += f" {GPU_MEMORY_ADVICE}" if "CUDA" in message else ""
            elif run_error := as_run_error(error):  # the machine's fault, not the config's
                raise run_error from error
            elif "view size is not compatible" in message:
                hint = (
                    "Images and feature maps are in the memory format channels_last here. Write "
                    "x.reshape(...) or x.flatten(1) in place of x.view(...)."
                )
            elif size and arrays is not None and (sizes := _suggest_sizes(cfg, arrays, size)):
                choices = " or ".join(map(str, sizes))
                hint = f"image_size={size} does not fit this model. Use {choices}."
            else:
                hint = "The parts of the config do not fit each other, or do not fit the data."
            raise ConfigError(f"{hint} ({component} fails: {message[:300]})") from error


def get_submodule(pipeline: Any, name: str) -> Any:
    """Return the part of a pipeline that ``train.init`` names; ``pipeline`` is the whole.

    Raises:
        ConfigError: it does not have that part.
    """
    modules = {"pipeline": pipeline, **dict(pipeline.named_modules())}
    if name not in modules:
        hint = did_you_mean(name, ["pipeline", *dict(pipeline.named_children())])
        raise ConfigError(f"train.init: the model has no part '{name}'.{hint}")
    return modules[name]


def _try_optimizer(pipeline: Any, cfg: Mapping[str, Any], settings: Train) -> None:
    """Build optimizer and schedulers; one of mmengine's optimizers also takes a step."""
    optimizer = build_optimizer(pipeline, settings, runner_settings(cfg).get("optim_wrapper"))
    wrapper = build_optim_wrapper(optimizer, settings, runner_settings(cfg).get("optim_wrapper"))
    build_schedulers(runner_settings(cfg).get("param_scheduler"), wrapper, settings.iterations)
    if node := get_optimizer_config(cfg):
        for parameter in pipeline.parameters():
            parameter.grad = torch.zeros_like(parameter) if parameter.requires_grad else None
        try:
            optimizer.step()
        except Exception as error:
            raise ConfigError(
                f"optim_wrapper.optimizer: {node['type']} cannot take a step: {format_error(error)}"
            ) from error


def _try_metrics(pipeline: Any, metrics: Metrics, datasets: LazyDatasets, cfg: Any) -> None:
    """Run copies of the metrics on the first item of the test data."""
    dataset, device = datasets("test"), next(pipeline.parameters()).device
    for arrays in iter_batches(dataset, range(min(len(dataset), 1)), 1):
        batch = to_batch(arrays, device)
        with torch.no_grad():
            predict = make_predictor(pipeline, metrics)
            outputs = predict(batch)
            for name, metric in metrics.items():
                try:
                    copy = copy_metric(metric)
                    if metric.fits:
                        copy.fit(outputs, batch)
                    update_metric(copy, outputs, batch, copy.view(batch), predict)
                    with suppress(ValueError):  # one item may be too few, or not annotated
                        copy.compute()
                except Exception as error:
                    path = f"evaluate.metrics.{name}"
                    raise ConfigError(
                        f"{_describe_component(cfg, path)}: {format_error(error)}"
                    ) from error


def _build_module(cfg: Mapping[str, Any]) -> TrainModule:
    """Build pipeline and losses on the training device, without downloading weights."""
    pipeline = build_model(cfg, to_fill=True)
    losses = build(without_pretrained(cfg.get("losses", {}), "losses"), "losses", "losses")
    transforms = build(
        list(cfg.get("data", {}).get("transforms", ())), "data.transforms", "transforms"
    )
    rematerialize = parse_section(cfg, "train").checkpointing
    module = TrainModule(pipeline, losses, transforms, rematerialize=rematerialize)
    module.to(select_device())
    return to_channels_last(module)


def _find_failing_component(
    error: BaseException, components: Mapping[str, Any], cfg: Mapping[str, Any]
) -> str:
    """Describe the innermost component of the config in the traceback of an error."""
    paths = {id(part): path for path, part in components.items()}
    description, traceback = "the training step", error.__traceback__
    while traceback is not None:
        instance = traceback.tb_frame.f_locals.get("self")
        path = paths.get(id(instance), "")
        if instance is not None and path and (name := _describe_component(cfg, path)):
            description = name
        traceback = traceback.tb_next
    return description


def _describe_component(cfg: Any, path: str) -> str | None:
    """Return ``model.encoder (encoders/unet)`` for a module's path; None if not in the config."""
    node, keys = cfg, path.replace("pipeline", "model", 1).split(".")
    for key in keys:
        if isinstance(node, (list, tuple)) and key.isdigit() and int(key) < len(node):
            node = node[int(key)]
        elif isinstance(node, Mapping) and key in node:
            node = node[key]
        else:
            return None
    return f"{'.'.join(keys)} ({node['type']})" if is_component(node) else None


def _suggest_sizes(cfg: Mapping[str, Any], arrays: Mapping[str, Any], size: int) -> list[int]:
    """Return the nearest smaller and larger image sizes that the model accepts, if any."""
    below = sorted(
        {size // multiple * multiple for multiple in SIZE_MULTIPLES} - {0, size}, reverse=True
    )
    above = sorted({-(-size // multiple) * multiple for multiple in SIZE_MULTIPLES} - {size})
    nearest = (
        next(_working_sizes(cfg, arrays, size, candidates), None) for candidates in (below, above)
    )
    return [candidate for candidate in nearest if candidate is not None]


def _working_sizes(
    cfg: Mapping[str, Any], arrays: Mapping[str, Any], size: int, candidates: Iterable[int]
) -> Iterator[int]:
    """Yield the candidate image sizes at which a forward pass succeeds."""
    for candidate in candidates:
        try:
            _build_module(_replace_size(cfg, size, candidate))(
                **_resize_batch(arrays, size, candidate)
            )
        except (Exception, SystemExit):  # whatever the reason, this size is not suggested
            continue
        yield candidate


def _replace_size(node: Any, old: int, new: int) -> Any:
    """Return a config with another image size."""
    if isinstance(node, Mapping):
        return {
            key: new if key in SIZE_ARGUMENTS and value == old else _replace_size(value, old, new)
            for key, value in node.items()
        }
    if isinstance(node, (list, tuple)):
        return [_replace_size(value, old, new) for value in node]
    return node


def _resize_batch(arrays: Mapping[str, Any], old: int, new: int) -> dict[str, Any]:
    """Return a batch with images, masks and flow resized, by nearest-neighbour sampling."""
    indices, resized = torch.arange(new) * old // new, dict(arrays)
    for key, value in arrays.items():
        shape = value.shape if isinstance(value, Tensor) else ()
        for axis in range(1, len(shape) - 1):
            if shape[axis] == shape[axis + 1] == old:
                resized[key] = value.index_select(axis, indices).index_select(axis + 1, indices)
                break
    return resized
