"""Phrases that messages share."""

from collections.abc import Iterable


def format_count(count: int, noun: str) -> str:
    """Return a number with its noun, whose plural must be regular.

    Example:
        >>> format_count(1, "frame"), format_count(0, "frame")
        ('1 frame', '0 frames')
    """
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def list_some(
    items: Iterable[object], limit: int = 3, noun: str = "", separator: str = ", "
) -> str:
    """Return the first few items, and the number of the others, followed by their ``noun``."""
    texts = list(map(str, items))
    rest = f" and {len(texts) - limit} more {noun}".rstrip() if len(texts) > limit else ""
    return separator.join(texts[:limit]) + rest
