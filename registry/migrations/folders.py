"""Read the settings that commands of earlier releases have left in their folders."""

from collections.abc import Mapping
from typing import Any

from registry.migrations.configs import migrate_components, migrate_config, parse_release


def migrate_fit_settings(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``trials/settings.json`` of a folder of ``fit`` in today's form."""
    release = parse_release(stored.get("release"))
    # Up to 0.6.0, frozen networks ran in float32.
    settings = {"precision": "float32", **stored}
    if "configs" in stored:
        configs = stored["configs"].items()
        settings["configs"] = {part: migrate_config(cfg, release) for part, cfg in configs}
    if "detector" in stored:
        settings["detector"] = migrate_components(stored["detector"], release)
    return settings


def migrate_sweep_plan(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``plan.json`` of a run of ``compare`` in today's form.

    Before 0.9.0, ``--minutes`` decided the length of every run, so no key counts as ``given``. A
    plan without ``paces`` measured that time in another way, which None stands for. Before 0.11.0,
    the ``iterations`` of the stages were not stored, but worked out anew from the paces. Up to
    0.11.0, only ``train.lr_factors`` was scaled with a run's length, and no other schedule.
    """
    plan = {
        "given": [],
        "paces": None,
        "scales_schedules": False,
        **stored,
        "config": migrate_config(stored["config"], stored.get("release")),
    }
    return {"iterations": {} if "iterations" in plan else _find_former_lengths(plan), **plan}


def _find_former_lengths(plan: Mapping[str, Any]) -> dict[str, int]:
    stages = [("run", plan["config"])]
    for _, cfg in stages:  # it grows by the stages of each stage
        stages += cfg.get("origins", {}).items()
    lengths = {name: cfg["train"]["iterations"] for name, cfg in stages}
    if "train.iterations" in plan["given"] or not plan["paces"]:
        return lengths
    given = {
        key.removesuffix(".train.iterations").rpartition("origins.")[2] for key in plan["given"]
    }
    timed = {name: count for name, count in lengths.items() if name not in given}
    scale = plan["seconds"] / sum(plan["paces"][name] * count for name, count in timed.items())
    return lengths | {name: max(round(count * scale), 1) for name, count in timed.items()}


def read_leaderboard_inputs(stored: Mapping[str, Any]) -> Mapping[str, str]:
    """Return what the scores of a leaderboard were made from; at first, only its config's text."""
    return dict(stored.get("inputs") or {"the config file": stored["of"]})
