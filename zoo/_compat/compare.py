"""The function behind the command ``compare`` before there was ``zoo.compare``."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from registry.training.runner import Interrupted
from zoo.training.compare import compare as compare_configs


def compare(
    configs: Sequence[str],
    out: str | Path,
    *,
    minutes: float = 10.0,
    sets: Sequence[str] = (),
    seeds: int = 1,
    data: str | None = None,
    launcher: str = "none",
) -> dict[str, Any] | None:
    """Call :func:`zoo.compare`, and return the content of compare.json."""
    try:
        result = compare_configs(
            configs,
            data,
            grid=sets,
            seeds=seeds,
            minutes=minutes,
            out=out,
            parallel=True,
            launcher=launcher,
        )
    except KeyboardInterrupt as interrupt:
        if isinstance(interrupt.__cause__, Interrupted):
            raise interrupt.__cause__ from None
        raise
    return result.to_dict() if result else None
