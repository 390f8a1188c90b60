"""The patterns ``include`` and ``exclude`` of a dataset, which select clips by name."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from registry.findings import Finding, warn


def warn_of_unmatched(
    include: Sequence[str],
    exclude: Sequence[str],
    has_match: Callable[[str], bool],
    root: object,
    names: Sequence[str],
) -> None:
    """Warn of each pattern that matches no clip of ``root``; ``names`` are those of some clips."""
    for argument, patterns in (("include", include), ("exclude", exclude)):
        for pattern in patterns:
            if not has_match(pattern):
                message = (
                    "the pattern {pattern!r} of {argument} matches no clip of '{root}', so it "
                    "{argument}s nothing. Its clips have names like {names}."
                )
                finding = Finding(
                    "unmatched_pattern",
                    message,
                    pattern=pattern,
                    argument=argument,
                    root=root,
                    names=", ".join(names[:5]),
                )
                warn(finding, stacklevel=2)
