"""Keep the result fields and the folder layout of ``fit`` in release 0.2.0 working."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zoo._compat.tables import FIT_RESULT_FIELDS
from zoo.package.writer import staging_folder


def released_fields(result: Any) -> dict[str, Any]:
    """Return the fields of a ``FitResult`` under their released names, and without arrays."""
    fields = {old: getattr(result, new) for old, new in FIT_RESULT_FIELDS.items()}
    fields["names"] = tuple(fields["names"].tolist())
    fields["error"] = fields["error"].tolist()
    return fields


class ReleasedFitFields:
    """Makes the fields of a ``FitResult`` readable under their released names."""

    if not TYPE_CHECKING:  # type checkers should still report unknown attributes

        def __getattr__(self, name: str) -> Any:
            if FIT_RESULT_FIELDS.get(name, name) == name:
                raise AttributeError(f"'{type(self).__name__}' object has no attribute '{name}'")
            return released_fields(self)[name]


def adopt_first_stage(out: Path, first_stage: Path) -> None:
    """Copy the first training stage, which 0.2.0 wrote beside ``out``, to ``first_stage``."""
    if first_stage.exists():
        return
    out = out.resolve()
    name = "first_" + re.sub(r"[^\w.-]", "_", out.name)
    if (out / "config.json").is_file():  # the run may have been renamed
        cfg = json.loads((out / "config.json").read_text(encoding="utf-8"))
        name = cfg["train"].get("init", {}).get("encoder", name)
    source = out.parent / name
    if not (source / "last.pth").is_file():
        return
    with staging_folder(first_stage.absolute()) as staging:
        shutil.copytree(source, staging, copy_function=shutil.copyfile, dirs_exist_ok=True)
        staging.rename(first_stage)
