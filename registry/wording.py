"""Phrases that messages share."""


def format_count(count: int, noun: str) -> str:
    """Return a number with its noun, whose plural must be regular.

    Example:
        >>> format_count(1, "frame"), format_count(0, "frame")
        ('1 frame', '0 frames')
    """
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"
