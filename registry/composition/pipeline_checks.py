"""What the trial step asks of a pipeline that a user has written."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from torch import Tensor, nn

from registry.build import resolve
from registry.composition.completion import without_trace
from registry.composition.landmark_count import describe_wrong_count
from registry.composition.misfit import get_node
from registry.composition.published import build_as_published, find_training_parts
from registry.errors import ConfigError, format_error
from registry.findings import Finding
from registry.signatures import find_method
from registry.typecheck import is_shipped

# The methods through which parts learn from the training data before the first step.
PREPARING_METHODS = ("prepare", "learn", "learn_images", "learn_prior_poses", "learn_unpaired")


def has_own_preparation(pipeline: nn.Module, dataset: Any) -> bool:
    """Return whether a run begins with code of the user's that the trial step leaves out."""
    owners = (dataset, *pipeline.modules())
    methods = (getattr(owner, name, None) for owner in owners for name in PREPARING_METHODS)
    return any(_is_own(method) for method in methods)


def _is_own(method: Any) -> bool:
    """Return whether something is a method that is defined outside this library."""
    return hasattr(method, "__self__") and hasattr(method, "__module__") and not is_shipped(method)


def refuse_lazy_layers(module: nn.Module) -> None:
    """Raise ConfigError for a parameter whose shape waits for the first input."""
    for name, parameter in module.named_parameters():
        if nn.parameter.is_lazy(parameter):
            raise ConfigError(
                f"{name.replace('pipeline', 'model', 1)} is lazy, but a model must have its shapes "
                "before it is optimized or loaded. Take the channels as an argument, and name that "
                "in reads, as in Port('maps', channels='in_channels'), to have it worked out."
            )


def check_landmark_metrics(pipeline: Any, metrics: Mapping[str, Any]) -> None:
    """Raise ConfigError if a metric reads the landmarks of a pipeline that cannot find any."""
    if getattr(pipeline, "_has_detector", True):
        return
    for name, metric in metrics.items():
        if "landmarks" in metric.reads:
            raise ConfigError(
                f"evaluate.metrics.{name} reads landmarks, but the model finds no landmarks in "
                "images. Give it an encoder and a bottleneck, or a method find_landmarks."
            )


def describe_model(pipeline: Any, cfg: Mapping[str, Any], images: Tensor) -> list[str]:
    """Return warnings about what a model does with images (B, 3, H, W) after its training."""
    notes: list[str] = []
    # a model that fails even with all its parts may only lack its preparation
    with suppress(Exception), without_trace():
        notes += _describe_seen_states(pipeline, cfg)
        if warning := describe_wrong_count(cfg, pipeline.predict(images).landmarks.xy.shape[1]):
            notes.append(warning)
        notes += _describe_unpublishable(pipeline, cfg, images)
    return notes


def has_default_infer(pipeline: Any) -> bool:
    """Return whether a pipeline has the ``infer`` of ``BasePipeline``, which calls ``forward``."""
    owner = next((cls for cls in type(pipeline).__mro__ if "infer" in vars(cls)), object)
    return "_infer_clip" in vars(owner)


def _describe_seen_states(pipeline: Any, cfg: Mapping[str, Any]) -> Iterator[str]:
    """Warn of metrics of forecast states, which the default ``infer`` takes from ``forward``."""
    if not (has_default_infer(pipeline) and hasattr(pipeline, "forecast")):
        return
    for name, node in (get_node(cfg, "evaluate.metrics") or {}).items():
        if "states" in getattr(resolve(node["type"], name), "reads", ()):
            message = (
                "evaluate.metrics.{name} scores the states of forward, which gets the whole clip. "
                "Unless it predicts them from the given frames alone, write infer."
            )
            yield Finding("scores_seen_states", message, name=name)


def _describe_unpublishable(pipeline: Any, cfg: Mapping[str, Any], images: Tensor) -> Iterator[str]:
    """Yield a warning if a model would fail on images (B, 3, H, W) once it is loaded."""
    left_out = find_training_parts(cfg["model"])
    owners = {key.rpartition(".")[0] for key in left_out}
    if all(is_shipped(resolve(get_node(cfg, key)["type"], key)) for key in owners):
        return
    _use_as_published(pipeline, images)
    try:
        _use_as_published(build_as_published(cfg["model"], pipeline), images)
    except Exception as error:
        reason = format_error(error).rstrip(".")
        message = (
            "the model will not work once it is loaded: without {parts}, it fails with {reason}. A "
            "loaded or published model gets None for its critics, priors and training_only parts, "
            "so use these only in forward."
        )
        yield Finding("unpublishable", message, parts=", ".join(left_out), reason=reason)


def _use_as_published(model: Any, images: Tensor) -> None:
    """Make the calls of the commands."""
    landmarks = model.to(images.device).predict(images).landmarks
    if forecast := find_method(model, "forecast"):
        forecast(images[:, None].expand(-1, max(model.frames, 1), -1, -1, -1), 1)
    elif renderer := find_method(model, "renderer"):
        renderer(images)(landmarks)
