"""How a run was made. Its checkpoints hold this record, and ``record.json`` shows it."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import Any

from registry.errors import ConfigError
from registry.findings import Finding, show
from registry.framing import FRAMING_KEY, Framing
from registry.io.atomic import write_json
from registry.io.provenance import RELEASE
from registry.migrations import runs
from registry.typecheck import check_arguments

RECORD_KEY = "record"  # of a checkpoint
RECORD_FILE = "record.json"
OWN_KEYS = {"release", "inferred", "mask_supervision"}  # by which that file is known to be ours
KEPT = "{file} is yours, and is left as it is. The record of the run is in its checkpoints."


@dataclass(frozen=True)
class RunRecord:
    """The facts of a run that its settings and weights do not tell.

    Attributes:
        release: the one that began it; None if that is unknown.
        config: the name of its config; None if it was given as resolved values.
        options: the keys that its commands have set.
        inferred: what was worked out for that; see :mod:`registry.composition.inferences`.
        finders: the subject finders that have cropped its training frames.
        mask_supervision: the labels, or the models trained on labels, that these have used.
        hardware: the devices that have trained it, in order.
        findings: what its checks have found.
    """

    release: str | None = RELEASE
    config: str | None = None
    options: Sequence[str] = ()
    inferred: Sequence[Mapping[str, Any]] = ()
    finders: Sequence[str] = ()
    mask_supervision: Sequence[str] = ()
    hardware: Sequence[str] = ()
    findings: Sequence[Mapping[str, Any]] = ()

    def to_json(self) -> str:
        """Return the text that checkpoints and ``record.json`` hold."""
        return json.dumps(asdict(self), indent=2)

    def save(self, folder: Path) -> None:
        """Write ``record.json``, unless the user has a file of that name."""
        file = folder / RECORD_FILE
        if file.exists() and _read_own_file(file) is None:
            show(Finding("file_kept", KEPT, "note", file=file))
            return
        write_json(file, asdict(self))


def read_run_record(state: Mapping[str, Any], folder: Path) -> RunRecord:
    """Return the record of a checkpoint, which lies in ``folder``.

    Raises:
        ConfigError: it is damaged.
    """
    if RECORD_KEY not in state:
        return RunRecord(**runs.read_run(state, folder))
    try:
        stored = json.loads(state[RECORD_KEY])
        # a later release may record more
        values = {f.name: stored[f.name] for f in fields(RunRecord) if f.name in stored}
        check_arguments(RunRecord, values, RECORD_KEY)
    except (TypeError, ValueError, RecursionError) as error:
        raise ConfigError(f"a checkpoint in {folder} has a damaged record. Use another.") from error
    return RunRecord(**values)


def read_record_file(folder: Path) -> RunRecord:
    """Return the record of the run in a folder without loading its checkpoint; empty if none."""
    return read_run_record({RECORD_KEY: _read_own_file(folder / RECORD_FILE) or "{}"}, folder)


def _read_own_file(file: Path) -> str | None:
    """Return the text of a ``record.json``; None if it is missing, or a user has written in it."""
    try:
        text = file.read_text(encoding="utf-8")
        stored = json.loads(text)
    except OSError, ValueError, RecursionError:
        return None
    keys = {each.name for each in fields(RunRecord)} | runs.FORMER_RECORD_KEYS
    return text if isinstance(stored, dict) and OWN_KEYS <= stored.keys() <= keys else None


def read_framing(
    cfg: Mapping[str, Any], state: Mapping[str, Any], folder: Path | None = None
) -> Framing:
    """Return how the frames of a run were made; with an empty ``state``, those of a config."""
    if RECORD_KEY in state and FRAMING_KEY in state:
        return dict(state[FRAMING_KEY])
    return runs.read_framing(cfg, state, folder)
