"""Validate the config of mmengine's ``EarlyStoppingHook``, and save and restore its state."""

from collections.abc import Mapping, Sequence
from typing import Any

from mmengine.hooks import EarlyStoppingHook

from registry.build import build
from registry.config.sections import parse_section
from registry.errors import ConfigError, did_you_mean

Node = Mapping[str, Any]


def metric_rule(node: Node, cfg: Mapping[str, Any], path: str) -> str:
    """Return ``greater`` or ``less``: the direction in which the metric of a hook improves.

    Raises:
        ConfigError: the hook at ``path`` cannot monitor the metric, or has the opposite rule.
    """
    if parse_section(cfg, "data").val is None or not parse_section(cfg, "train").evaluate_every:
        raise ConfigError(f"{path}: early stopping needs data.val and train.evaluate_every.")
    metrics, monitor = parse_section(cfg, "evaluate").metrics, str(node.get("monitor"))
    if monitor not in metrics:
        hint = did_you_mean(monitor, metrics)
        raise ConfigError(f"{path}: evaluate.metrics has no '{monitor}'.{hint}")
    metric = build(metrics[monitor], f"evaluate.metrics.{monitor}", "metrics")
    rule = "greater" if metric.higher_is_better else "less"
    if node.get("rule") not in (None, rule):
        raise ConfigError(
            f"{path}: rule={node['rule']!r} would stop the run when '{monitor}' gets better. "
            f"Remove the rule, or set rule='{rule}'."
        )
    return rule


def save_state(runner: Any) -> list[list[Any]]:
    """Return the state of each early stopping hook, which mmengine does not save."""
    stopped = runner.train_loop.stop_training
    return [[hook.wait_count, float(hook.best_score), stopped] for hook in _hooks(runner)]


def load_state(runner: Any, states: Sequence[Sequence[Any]], saved_nodes: Sequence[Node]) -> None:
    """Restore the hooks' states. A run that stopped early continues only if its hook has changed.

    Args:
        runner: the runner, whose early stopping hooks have their config in the attribute ``node``.
        states: the result of :func:`save_state`, from the checkpoint.
        saved_nodes: all hooks of the config in the checkpoint.
    """
    for hook, (wait_count, best_score, stopped) in zip(_hooks(runner), states):
        node = getattr(hook, "node", {})
        same = [old for old in saved_nodes if _agree(old, node, "type", "monitor", "rule")]
        if not same:  # the saved best score belongs to another metric or rule
            continue
        hook.wait_count, hook.best_score = wait_count, best_score
        keys = {*node, *same[0]} - {"patience", "priority"}
        has_patience = (
            node.get("patience") != same[0].get("patience") and hook.patience > wait_count
        )
        if stopped and _agree(same[0], node, *keys) and not has_patience:
            runner.train_loop.stop_training = True
            runner.logger.info(
                f"{node['type']} has stopped this run, so nothing is trained. To go on, raise its "
                f"patience above {wait_count}, change its other settings, or remove it."
            )


def _agree(first: Node, second: Node, *keys: str) -> bool:
    return all(first.get(key) == second.get(key) for key in keys)


def _hooks(runner: Any) -> list[Any]:
    return [hook for hook in runner.hooks if isinstance(hook, EarlyStoppingHook)]
