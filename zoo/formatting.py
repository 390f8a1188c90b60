"""Formatting values for tables and for JSON output."""

import dataclasses
import math
from collections.abc import Mapping, Sequence
from typing import Any


def format_number(value: Any) -> str:
    """Return a value for a table: floats with four significant digits, '' for None."""
    if value is None:
        return ""
    return f"{value:.4g}" if isinstance(value, float) else str(value)


def format_mean_and_range(values: Sequence[float]) -> str:
    """Format the mean of values and, if they differ, their range; '' for none."""
    if not values:
        return ""
    mean = format_number(sum(values) / len(values))
    if min(values) == max(values):
        return mean
    return f"{mean} ({format_number(min(values))} .. {format_number(max(values))})"


def format_duration(seconds: float) -> str:
    """Return a long time in minutes, hours or days.

    Example:
        >>> format_duration(100), format_duration(5400), format_duration(864_000)
        ('2 minutes', '1.5 hours', '10.0 days')
    """
    hours = seconds / 3600
    if hours < 1:
        return f"{round(seconds / 60)} minutes" if seconds >= 90 else "a minute"
    return f"{hours / 24:.1f} days" if hours > 48 else f"{hours:.1f} hours"


def format_apart(first: float, second: float) -> tuple[str, str]:
    """Return two numbers with three decimals, or with as many more as tell them apart.

    Example:
        >>> format_apart(0.5, 0.8), format_apart(0.79996, 0.8)
        (('0.500', '0.800'), ('0.79996', '0.80000'))
    """
    texts = [(f"{first:.{decimals}f}", f"{second:.{decimals}f}") for decimals in range(3, 10)]
    return next((pair for pair in texts if pair[0] != pair[1]), texts[0])


def to_json(value: Any) -> Any:
    """Return a value as plain JSON types; numbers that are not finite become null."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {
            field.name: to_json(getattr(value, field.name)) for field in dataclasses.fields(value)
        }
    if hasattr(value, "_asdict"):
        return to_json(value._asdict())
    if isinstance(value, Mapping):
        return {str(key): to_json(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [to_json(item) for item in value]
    if hasattr(value, "tolist"):  # of NumPy, which is not imported here
        return to_json(value.tolist())
    if isinstance(value, float):
        return value if math.isfinite(value) else None
    return value if value is None or isinstance(value, (str, int)) else str(value)
