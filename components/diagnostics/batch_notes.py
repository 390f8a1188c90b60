"""How a run computes its batch, and where that differs from the recipe of its config."""

from collections.abc import Iterator

from torch import nn

from components.layers.image_pool import ImagePool
from registry.config.sections import Train
from registry.findings import Finding
from registry.training.sync_batch_norm import can_synchronize, find_batch_norms
from registry.wording import format_count


def describe_batch(own: Train, num_processes: int) -> str:
    """Return the items of a step, and how they are divided.

    Args:
        own: the settings of one process, as in ``Job.settings``.
        num_processes: of the run.
    """
    text = f"{format_count(own.batch_size * num_processes, 'item')} each"
    parts = [f"{num_processes} processes"] if num_processes > 1 else []
    parts += [f"{own.micro_batches} passes"] if own.micro_batches > 1 else []
    return f"{text} ({' x '.join([*parts, str(own.pass_size)])})" if parts else text


def check_batch(
    stated: Train, own: Train, num_processes: int, model: nn.Module
) -> Iterator[Finding]:
    """Yield a note for each thing that a run cannot keep of its config's batch.

    Args:
        stated: the section ``train`` of the config.
        own: the settings of one process, as in ``Job.settings``.
        num_processes: of the run.
        model: pipeline and losses.
    """
    norms = [layer for layer in find_batch_norms(model) if _learns(layer)]
    is_synchronized = own.sync_batch_norm and num_processes > 1
    if is_synchronized and (others := [layer for layer in norms if not can_synchronize(layer)]):
        message = "{names} is not synchronised: its statistics are those of each process."
        names = ", ".join(sorted({type(layer).__name__ for layer in others}))
        yield Finding("unsynchronized_norm", message, "note", names=names)
    wanted, total = stated.total_batch_size, own.batch_size * num_processes
    if wanted is None:
        return
    if total != wanted:
        message = (
            "a step has {total} items, and not the {wanted} of train.total_batch_size. Only a run "
            "that begins with a number of processes that divides {wanted} keeps it."
        )
        yield Finding("other_total_batch", message, total=total, wanted=wanted)
    is_whole = stated.sync_batch_norm or wanted <= stated.batch_size
    meant = wanted if is_whole else stated.batch_size
    seen = own.pass_size * (num_processes if is_synchronized else 1)
    # a batch norm that sees a whole step of another size needs no second note
    if norms and seen != meant and not (is_whole and seen == total):
        message = "batch norm sees {seen} items at a time, and not {meant} as in the recipe."
        if is_whole and own.micro_batches > 1 and stated.micro_batches == 1:
            message += (
                " If the memory allows it, set train.batch_size={share} and "
                "train.total_batch_size={wanted}, or start more processes."
            )
        values = {"seen": seen, "meant": meant, "share": own.batch_size, "wanted": wanted}
        yield Finding("other_norm_batch", message, "note", **values)
    has_pool = any(isinstance(layer, ImagePool) and len(layer.pool) for layer in model.modules())
    if has_pool and own.batch_size < min(stated.batch_size, total):
        message = (
            "each of the {count} processes keeps its own history of fakes, so the critic sees "
            "older ones than in the recipe."
        )
        yield Finding("history_per_process", message, "note", count=num_processes)


def _learns(layer: nn.Module) -> bool:
    """Return whether a layer is no part of a frozen network."""
    parameters = list(layer.parameters())
    return not parameters or any(parameter.requires_grad for parameter in parameters)
