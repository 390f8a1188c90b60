"""The notes with which a run begins if its learning-rate schedule does not fit its length."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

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


def describe_scheduler_end(
    schedulers: Sequence[Mapping[str, Any]], iterations: int
) -> Finding | None:
    """Return a note if ``param_scheduler`` ends long before a run does, or after it."""
    ends = [_last_change(node, iterations) for node in schedulers if not _is_warm_up(node)]
    end, share = max(ends, default=(iterations, 1.0))
    if share * iterations <= end <= iterations:
        return None
    message = (
        "the schedule param_scheduler ends at iteration {end}, but the run at {iterations}. To "
        "make them agree, change its end, T_max or milestones."
    )
    return Finding("scheduler_end", message, "info", end=end, iterations=iterations)


def _is_warm_up(node: Mapping[str, Any]) -> bool:
    if node["type"].startswith("Linear"):
        return bool(node.get("start_factor", 1 / 3) <= node.get("end_factor", 1))
    return "Warmup" in node["type"] or node["type"].startswith("Constant")


def _last_change(node: Mapping[str, Any], iterations: int) -> tuple[int, float]:
    """Return the iteration at which a scheduler's plan ends, and the share that it should reach."""
    begin, milestones = node.get("begin", 0), node.get("milestones")
    lengths = [node.get("T_max"), node.get("total_steps"), sum(node.get("periods") or ())]
    ends = [begin + length for length in (*lengths, max(milestones or [0])) if length]
    end = min([*ends, node["end"]] if "end" in node else ends, default=iterations)
    return end, MIN_STEP_SHARE if milestones else MIN_DECAY_SHARE
