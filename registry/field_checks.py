"""Check before training that the pipeline produces every field that losses and metrics read."""

from collections.abc import Mapping
from typing import Any

from registry.contract import Batch, Landmarks, Layers, Motion, Outputs, get_producer, has_field
from registry.errors import ConfigError

# the ``fills`` or ``infers`` of a pipeline that leaves them to the trial step; compared by identity
UNDECLARED = frozenset({"landmarks"})


def check_loss(name: str, loss: Any, outputs: Outputs, batch: Batch | None) -> None:
    """Check that the inputs of a loss have every field that it reads.

    Args:
        name, loss: as in the section ``losses``.
        outputs: of a training step.
        batch: of that step; None if the run's batches may have more fields.

    Raises:
        ConfigError: a field is not filled; the message names the loss, field and producer.
    """
    for field in loss.reads:
        if field.startswith("batch."):
            is_filled = batch is None or has_field(batch, field.removeprefix("batch."))
        elif field.startswith("scene_critic") and batch is not None and batch.both_ways is None:
            is_filled = False  # it would take two clips for one
        else:  # a critic's features are the one name in ``reads`` that is no attribute
            choices = field.replace("critic.features", "critic.real_features").split("|")
            is_filled = any(has_field(outputs, choice) for choice in choices)
        if not is_filled:
            raise _unfilled_error(f"losses.{name}", loss, field)


def adds_source_landmarks(pipeline: Any, losses: Mapping[str, Any]) -> bool:
    """Return whether a training step finds the source's landmarks, which only a loss needs."""
    can_add = hasattr(pipeline, "_with_source_landmarks") and "landmarks" in pipeline.fills
    reads = (getattr(loss, "reads", ()) for loss in losses.values())
    return can_add and any("source_landmarks" in names for names in reads)


def drop_unscorable(metrics: dict[str, Any], pipeline: Any) -> list[str]:
    """Remove the metrics that read what a pipeline does not infer; return a note on each."""
    notes = []
    for name, metric in list(metrics.items()):
        for field in metric.reads:
            choices = field.split("|")
            if not (field.startswith("batch.") or any(_may_infer(pipeline, c) for c in choices)):
                del metrics[name]
                notes.append(f"no {name}: this model has no {field}")
                break
    return notes


def _may_infer(pipeline: Any, name: str) -> bool:
    """Return whether a pipeline declares a field, or only a forward pass can tell."""
    declared = pipeline.infers
    owner, _, inner = name.partition(".")
    if name in declared or declared is UNDECLARED or owner == "extra":
        return True
    is_open = inner.startswith("extra.") or owner.endswith("_landmarks") or owner == "appearance"
    return is_open and owner in declared


def _unfilled_error(key: str, component: Any, field: str) -> ConfigError:
    owner, _, subfield = field.partition(".")
    if owner == "batch":
        label = f"Batch.{subfield}"
        source = get_producer(Batch, subfield) or "a dataset or a transform"
    else:
        label = f"Outputs.{field}"
        source = _find_producer(owner, subfield)
    return ConfigError(
        f"{key}: {type(component).__name__} reads {label}, which this config does not fill; it is "
        f"produced by {source}. Add that component to the config, or remove '{key}'."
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
