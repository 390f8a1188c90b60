"""The notes with which a run begins if a schedule does not fit its length."""

from collections.abc import Mapping
from typing import Any

from registry.config.schedules import find_own_schedules
from registry.findings import Finding

# A decay that ends before this share of a run was probably written for a shorter one.
MIN_DECAY_SHARE = 0.9
MIN_STEP_SHARE = 0.6  # the last rate of a schedule in steps is meant to hold for a while


def describe_early_end(points: Any, iterations: int) -> Finding | None:
    """Return a note if ``train.lr_factors`` has fallen long before a run ends."""
    if not points or points[-1][1] >= max(factor for _, factor in points):
        return None  # a warm-up
    end, factor = points[-1]
    if end >= iterations * (MIN_STEP_SHARE if points[-2][0] == end else MIN_DECAY_SHARE):
        return None
    message = (
        "the schedule train.lr_factors ends at iteration {end:g}, so the last {rest:g} of "
        "{iterations} iterations run at {percent:g} % of the learning rate. To stretch it, set "
        "train.lr_factors too."
    )
    return Finding(
        "early_schedule_end",
        message,
        "info",
        end=end,
        rest=iterations - end,
        iterations=iterations,
        percent=100 * factor,
    )


def describe_late_schedules(cfg: Mapping[str, Any], iterations: int) -> Finding | None:
    """Return a note on the losses whose schedules a run is too short for, as a child's may be."""
    late = [
        f"{key}={value}"
        for key, _, _, value in find_own_schedules(cfg)
        if key.startswith("losses.")
        if value and max(value if isinstance(value, (list, tuple)) else [value]) > iterations
    ]
    if not late:
        return None
    message = (
        "the run ends at iteration {iterations}, before {settings}. Schedules are scaled only if "
        "an option sets train.iterations, so set these too."
    )
    return Finding(
        "late_schedule", message, "info", iterations=iterations, settings=", ".join(late)
    )
