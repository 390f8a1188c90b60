"""Check before training that the pipeline produces every field that losses and metrics read."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from dataclasses import fields
from typing import Any

from registry.contract import Batch, Landmarks, Layers, Motion, Outputs, get_producer, has_field
from registry.errors import ConfigError
from registry.typecheck import is_shipped

# fields that a pipeline fills only if the batch has poses of the prior
PRIOR_FIELDS = {"prior_drawn", "prior_landmarks", "redrawn", "prior_cycle", "pose_critic"}
# the ``fills`` or ``infers`` of a pipeline that leaves them to the trial step; compared by identity
UNDECLARED = frozenset({"landmarks"})


def check_losses(pipeline: Any, losses: Mapping[str, Any], batch: Set[str]) -> None:
    """Check that every field that a loss reads is filled.

    Args:
        pipeline: with ``fills``.
        losses: by name, with ``reads``.
        batch: fields that the training batches have.

    Raises:
        ConfigError: a field is not filled; the message names the loss, field and producer.
    """
    if not losses:
        raise ConfigError("losses: the section is empty. Add at least one loss.")
    filled = pipeline.fills | _unknown_fields(pipeline.fills, losses.values())
    if "source" in batch and adds_source_landmarks(pipeline, losses):
        filled = filled | {"source_landmarks"}
    if "poses" not in batch and (is_shipped(type(pipeline)) or hasattr(pipeline, "prior")):
        filled = filled - PRIOR_FIELDS
    if "both_ways" not in batch and is_shipped(type(pipeline)):
        filled = filled - {"scene_critic"}  # it would take two clips for one
    _check_reads("losses", losses, filled | _undeclared_fields(pipeline, filled), batch)


def adds_source_landmarks(pipeline: Any, losses: Mapping[str, Any]) -> bool:
    """Return whether a training step finds the source's landmarks, which only a loss needs."""
    can_add = hasattr(pipeline, "_with_source_landmarks") and "landmarks" in pipeline.fills
    reads = (getattr(loss, "reads", ()) for loss in losses.values())
    return can_add and any("source_landmarks" in names for names in reads)


def check_outputs(pipeline: Any, losses: Mapping[str, Any], outputs: Outputs) -> None:
    """Check, on real outputs, those fields that :func:`check_losses` could not know about.

    Raises:
        ConfigError: as there.
    """
    unknown = _unknown_fields(pipeline.fills, losses.values())
    if adds_source_landmarks(pipeline, losses):
        unknown.discard("source_landmarks")
    # a critic's features are the one name in ``reads`` that is no attribute
    lacking = {
        name
        for name in unknown
        if not has_field(outputs, name.replace("critic.features", "critic.real_features"))
    }
    _check_reads("losses", losses, _read_fields(losses.values()) - lacking, None)


def _read_fields(readers: Iterable[Any]) -> set[str]:
    return {name for reader in readers for field in reader.reads for name in field.split("|")}


def _unknown_fields(declared: Set[str], readers: Iterable[Any]) -> set[str]:
    """Return those fields that are read, and of which only a forward pass can tell."""
    unknown = set()
    for name in _read_fields(readers) - set(declared):
        owner, _, inner = name.partition(".")
        is_open = (
            inner.startswith("extra.") or owner.endswith("_landmarks") or owner == "appearance"
        )
        if declared is UNDECLARED or owner == "extra" or (is_open and owner in declared):
            unknown.add(name)
    return unknown


def check_metrics(pipeline: Any, metrics: Mapping[str, Any]) -> None:
    """Check that every field that a metric reads is inferred.

    Raises:
        ConfigError: a metric reads what the pipeline does not infer.
    """
    inferred = pipeline.infers | _undeclared_fields(pipeline, pipeline.infers)
    inferred = inferred | _unknown_fields(pipeline.infers, metrics.values())
    _check_reads("evaluate.metrics", metrics, inferred, None)


def find_missing_field(metric: Any, pipeline: Any) -> str:
    """Return a field that a metric reads and a pipeline does not infer; empty if there is none."""
    required = (field for field in metric.reads if not field.startswith("batch."))
    inferred = {*pipeline.infers, *_unknown_fields(pipeline.infers, [metric])}
    return next((f for f in required if inferred.isdisjoint(f.split("|"))), "")


def training_fields(dataset: Any, transforms: Iterable[Any], prior: Any) -> set[str]:
    """Return the fields that training batches will have, from the first item of the dataset."""
    names = {"poses"} if prior is not None else set()
    if dataset is not None:
        import numpy as np

        names |= set(dataset.sample(0, np.random.default_rng(0)))
        if "target" in names:
            names |= {"driving"}
    for transform in transforms:
        names.update(transform.fills)
        if transform.copies == 2 and not is_shipped(type(transform)):
            names.add("both_ways")  # it may do the work of transforms/both_ways
    return names


def _undeclared_fields(pipeline: Any, filled: Set[str]) -> set[str]:
    """Return the fields that plugin components may fill without having declared ``fills``.

    If such a field stays empty, the component that reads it raises MissingFieldError.
    """
    outputs = (
        ("bottleneck", "landmarks", Landmarks),
        ("compositor", "layers", Layers),
        ("motion", "motion", Motion),
    )
    undeclared = set()
    for attribute, output, cls in outputs:
        component = getattr(pipeline, attribute, None)
        if (
            component is None
            or output not in filled
            or type(component).__module__.startswith("components.")
        ):
            continue
        if not getattr(component, "fills", ()):
            undeclared |= {f"{output}.{field.name}" for field in fields(cls)}
    return undeclared


def _check_reads(
    section: str, components: Mapping[str, Any], filled: Set[str], batch: Set[str] | None
) -> None:
    for name, component in components.items():
        for field in component.reads:
            owner, _, subfield = field.partition(".")
            if owner == "batch":
                if batch is None or not batch.isdisjoint(
                    (subfield, subfield.removeprefix("extra."))
                ):
                    continue
                label, source = (
                    f"Batch.{subfield}",
                    get_producer(Batch, subfield) or "a dataset or a transform",
                )
            else:
                if not filled.isdisjoint(field.split("|")):
                    continue
                label, source = f"Outputs.{field}", _find_producer(owner, subfield)
            raise ConfigError(
                f"{section}.{name}: {type(component).__name__} reads {label}, which this config "
                f"does not fill; it is produced by {source}. Add that component to the config, "
                f"or remove '{section}.{name}'."
            )


def _find_producer(owner: str, subfield: str) -> str:
    """Return which component produces a field of Outputs, or a nested field."""
    cls = {"landmarks": Landmarks, "layers": Layers, "motion": Motion}.get(owner.rpartition("_")[2])
    if "extra" in (owner, subfield.partition(".")[0]):
        return "a part or a pipeline that puts it into its extra"
    if subfield == "features":
        return "a critic that exposes its features, such as critics/feature_patch"
    source = (
        get_producer(cls, subfield)
        if cls is not None and subfield
        else get_producer(Outputs, owner)
    )
    return source or "another pipeline"
