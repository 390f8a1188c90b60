"""Checks before training that the parts of a config fit together; errors name the place."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from dataclasses import fields
from typing import Any

from registry._compat.import_paths import keep_old_names
from registry.contract import Batch, Landmarks, Layers, Motion, Outputs, producer
from registry.errors import ConfigError

# what a pipeline fills only if the batch has poses of the prior
NEEDS_PRIOR = {"prior_drawn", "prior_landmarks", "redrawn", "prior_cycle", "pose_critic"}


def check_losses(pipeline: Any, losses: Mapping[str, Any], batch: Set[str]) -> None:
    """Check that every field that a loss reads is filled.

    Args:
        pipeline: with ``fills``.
        losses: by name, with ``reads``.
        batch: fields that the training batches have.

    Raises:
        ConfigError: one is not; the text names the loss, the field and what produces it.
    """
    filled = pipeline.fills if "poses" in batch else pipeline.fills - NEEDS_PRIOR
    _check("losses", losses, filled | _undeclared_fields(pipeline, filled), batch)


def check_metrics(pipeline: Any, metrics: Mapping[str, Any]) -> None:
    """Check that every field that a metric reads is inferred.

    Raises:
        ConfigError: a metric reads what the pipeline does not infer.
    """
    inferred = pipeline.infers | _undeclared_fields(pipeline, pipeline.infers)
    _check("evaluate.metrics", metrics, inferred, None)


def find_missing_field(metric: Any, pipeline: Any) -> str:
    """Return a field that a metric reads and a pipeline does not infer; empty if there is none."""
    needed = (field for field in metric.reads if not field.startswith("batch."))
    return next((f for f in needed if pipeline.infers.isdisjoint(f.split("|"))), "")


def training_fields(dataset: Any, transforms: Iterable[Any], prior: Any) -> set[str]:
    """Return the fields that training batches will have, from the first item of the data set."""
    found = {"poses"} if prior is not None else set()
    if dataset is not None:
        import numpy as np

        found |= set(dataset.sample(0, np.random.default_rng(0)))
        if "target" in found:
            found |= {"driving"}
    return found.union(*(transform.fills for transform in transforms))


def _undeclared_fields(pipeline: Any, filled: Set[str]) -> set[str]:
    """Return the fields that parts of plugins may fill without having declared ``fills``.

    If such a field stays empty, the component that reads it raises MissingFieldError.
    """
    outputs = (
        ("bottleneck", "landmarks", Landmarks),
        ("compositor", "layers", Layers),
        ("motion", "motion", Motion),
    )
    undeclared = set()
    for attribute, output, cls in outputs:
        part = getattr(pipeline, attribute, None)
        if part is None or output not in filled or type(part).__module__.startswith("components."):
            continue
        if not getattr(part, "fills", ()):
            undeclared |= {f"{output}.{field.name}" for field in fields(cls)}
    return undeclared


def _check(
    section: str, parts: Mapping[str, Any], filled: Set[str], batch: Set[str] | None
) -> None:
    for name, part in parts.items():
        for field in part.reads:
            owner, _, own = field.partition(".")
            if owner == "batch":
                if batch is None or own in batch:
                    continue
                what, by = f"Batch.{own}", producer(Batch, own) or "a data set or a transform"
            else:
                if not filled.isdisjoint(field.split("|")):
                    continue
                what, by = f"Outputs.{field}", _producer_of(owner, own)
            raise ConfigError(
                f"{section}.{name}: {type(part).__name__} reads {what}, which this config does not "
                f"fill; it is produced by {by}. Add that component to the config, or remove "
                f"'{section}.{name}'."
            )


def _producer_of(owner: str, own: str) -> str:
    """Return what produces a field of Outputs, or a part of one."""
    inner = {"landmarks": Landmarks, "layers": Layers, "motion": Motion}.get(owner)
    if own == "features":
        return "a critic that exposes its features, such as critics/feature_patch"
    by = producer(inner, own) if inner is not None and own else producer(Outputs, owner)
    return by or "another pipeline"


keep_old_names(__name__)
