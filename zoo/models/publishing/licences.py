"""The terms that weights inherit from those that they began from: share-alike, non-commercial."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from registry.findings import Finding
from registry.runtime.progress import write_line
from zoo.errors import PublishRefusedError
from zoo.models.pull import UNKNOWN_LICENSE

_SHARE_ALIKE = re.compile(r"\b(sa|share-?alike|[al]?gpl(v\d)?|odbl)\b")
_NON_COMMERCIAL = re.compile(r"\b(nc|non-?commercial)\b")
_CREATIVE_COMMONS = re.compile(r"(cc-[a-z-]+)-(\d\.\d)")


def choose_license(license: str, sources: Sequence[Mapping[str, Any]], name: str) -> str:
    """Return the licence of a package, which must keep the terms of the weights in it.

    Args:
        license: the Hub's identifier that was asked for. ``unknown`` gives way to an inherited one.
            The text of ``other`` cannot be checked, so a warning names the terms that it must keep.
        sources: the weights that the model began from; each has a ``name`` and any ``license``.
        name: of the package.

    Raises:
        PublishRefusedError: it drops a share-alike or non-commercial term.
    """
    stated = {(str(row.get("name")), _to_identifier(str(row.get("license")))) for row in sources}
    terms = sorted(pair for pair in stated if _is_inherited(pair[1]))
    if not terms:
        return license
    origins = " and ".join(f"{source} ({each})" for source, each in terms)
    fitting = [own for _, own in terms if all(_keeps(own, each) for _, each in terms)]
    if license == "other":
        message = "'{name}' began from {origins}. Make sure that your licence keeps those terms."
        write_line(Finding("inherited_licence", message, name=name, origins=origins))
        return license
    if license == UNKNOWN_LICENSE and fitting:
        message = "'{name}' began from {origins}, so its licence is {license}"
        values = {"name": name, "origins": origins, "license": fitting[0]}
        write_line(Finding("inherited_licence", message, "note", **values))
        return fitting[0]
    if license == UNKNOWN_LICENSE or all(_keeps(license, each) for _, each in terms):
        return license
    advice = (
        f"Give --license {fitting[0]} (license in Python). If their owners have granted you other"
        if fitting
        else "No licence keeps all of them. If their owners have granted you other"
    )
    raise PublishRefusedError(
        f"'{name}' began from {origins}, whose terms {license} would drop. {advice} terms, give "
        "--license other --license-text FILE."
    )


def _is_inherited(license: str) -> bool:
    return bool(_SHARE_ALIKE.search(license) or _NON_COMMERCIAL.search(license))


def _keeps(license: str, inherited: str) -> bool:
    """Return whether derived weights may have a licence, given that of their source."""
    if not _SHARE_ALIKE.search(inherited):
        return bool(_NON_COMMERCIAL.search(license))
    ours, theirs = map(_CREATIVE_COMMONS.fullmatch, (license, inherited))
    if ours and theirs:  # these allow a later version of themselves
        return ours[1] == theirs[1] and ours[2] >= theirs[2]
    return license == inherited


def _to_identifier(license: str) -> str:
    """Spell a licence as the Hub does: ``CC BY-SA 4.0`` is ``cc-by-sa-4.0``."""
    return re.sub(r"[^a-z0-9.]+", "-", license.lower()).strip("-.")
