"""Let a user's ``train.batch_size`` hold against the ``train.total_batch_size`` of a base."""

from collections.abc import Mapping, Sequence
from typing import Any

from registry.composition.inferences import Inference, inference
from registry.config.edits import Edit

BATCH_KEY, TOTAL_KEY = "train.batch_size", "train.total_batch_size"


def get_batch_sizes(cfg: Mapping[str, Any]) -> tuple[Any, Any]:
    """Return ``train.batch_size`` and ``train.total_batch_size``, unchecked; None if absent."""
    train = cfg.get("train")
    if not isinstance(train, Mapping):
        return None, None
    return train.get("batch_size"), train.get("total_batch_size")


def drop_inherited_total(cfg: dict[str, Any], edits: Sequence[Edit]) -> list[Inference]:
    """Remove the total if the last edit of the batch names only ``train.batch_size``.

    Whoever sets that key alone asks for so many items per step and process.

    Args:
        cfg: a config with all its edits; changed in place.
        edits: those of the user's files and of the options, in their order.

    Returns:
        The note on a total that was dropped, if any.
    """
    batch_size, total = get_batch_sizes(cfg)
    batch_edits = [edit for edit in edits if {BATCH_KEY, TOTAL_KEY} & edit.written.keys()]
    if total is None or not batch_edits or TOTAL_KEY in batch_edits[-1].written:
        return []
    del cfg["train"]["total_batch_size"]
    return [inference("total_dropped", TOTAL_KEY, total=total, batch_size=batch_size)]
