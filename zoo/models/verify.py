"""Checking an entry's integrity and its outputs."""

import os
from dataclasses import dataclass, replace
from typing import Any

from zoo.catalog.model_refs import Access
from zoo.errors import IntegrityError, ZooError
from zoo.models.load import load_package
from zoo.models.locate import locate, locate_backbones
from zoo.package.golden_outputs import compare_golden, read_golden


@dataclass(frozen=True, slots=True)
class VerifyResult:
    """What :func:`verify` found."""

    ok: bool  # no problems
    digest: str  # of the package; empty if it could not be opened
    problems: list[str]  # one line each
    checked: int  # number of files, those of referenced backbones included
    differences: dict[str, float]  # with ``deep``: stage -> maximum difference from stored values
    notes: tuple[str, ...] = ()  # changes that do no harm, one line each


def verify(ref: str | os.PathLike[str], *, deep: bool = False, **access: Any) -> VerifyResult:
    """Check every byte of an entry, and with ``deep`` that its outputs have not changed.

    Backbones that it refers to are fetched and checked too.

    Args:
        ref: as for ``zoo.load``.
        deep: build it, load it strictly, and compare the outputs for the stored input.
        **access: as for ``zoo.load``.

    Raises:
        ZooError: the entry does not exist, or cannot be fetched. Damage is reported, not raised.
    """
    options = Access(**access)
    try:
        located = locate(ref, options)
    except IntegrityError as error:
        return VerifyResult(False, "", [str(error)], 0, {})
    problems: list[str] = []
    differences: dict[str, float] = {}
    checked = len(located.package.manifest["files"]) + 1
    try:
        checked += len(set(locate_backbones(located.package, options).values()))
    except IntegrityError as error:
        return VerifyResult(False, located.package.digest, [str(error)], checked, {})
    if deep:
        try:
            golden, tolerance = read_golden(located.package.golden)
            fetched = replace(options, force=False)
            model = load_package(located.package, entry=located.entry, access=fetched)
            differences = compare_golden(model, golden)
            if differences.keys() <= {"preprocess"}:
                problems.append("golden.safetensors has no outputs to compare with.")
        except ZooError as error:
            problems.append(str(error))
        except Exception as error:  # an architecture from a file may raise anything
            problems.append(str(IntegrityError(f"it cannot run: {type(error).__name__}: {error}")))
        else:
            problems += [
                f"{stage} differs by {value:.3g} from the stored value (allowed {tolerance:g}): "
                "architecture or preprocessing has changed."
                for stage, value in differences.items()
                if not value <= tolerance
            ]
    notes: tuple[str, ...] = ()
    if located.package.edited_card is not None:
        notes = ("README.md was edited after it was published, so it differs from the manifest.",)
        checked -= 1
    return VerifyResult(not problems, located.package.digest, problems, checked, differences, notes)
