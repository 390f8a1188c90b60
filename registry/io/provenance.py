"""What a folder of results was made from, so that a repeated command never returns a stale result.

A command that is run again in its folder resumes if its inputs are unchanged. Otherwise it redoes
what the change affects, or refuses and names the difference. Inputs are compared by content, never
by path or file time, so they can be moved and copied.

The folder of a model keeps this record in ``made_from.json``, beside the config that holds its
options. A folder without that file is recognised by what it holds, and its inputs are unknown.
"""

import filecmp
import hashlib
import json
import math
import os
import shutil
from collections.abc import Mapping, Sequence
from itertools import chain, count
from pathlib import Path
from typing import Any

from registry.errors import ConfigError
from registry.findings import Finding, show
from registry.io.atomic import atomic_write, write_json

RELEASE = "0.11.0"  # the version in pyproject.toml
RECORD_FILE = "made_from.json"
# Files that show which command a folder without a record belongs to, the most specific first. A
# name after "not" must be absent: other programs write a manifest.json too, and a user may keep a
# run called teacher in another one.
COMMAND_MARKS = {
    ("manifest.json", "model.safetensors"): "publish",
    ("trials/settings.json",): "fit",
    ("trials/detector.pth",): "fit",
    ("teacher/last.pth", "not teacher/config.json"): "distill",
    ("last.pth",): "train",
}
BLOCK_BYTES, MAX_BLOCKS, MAX_FILES = 2**18, 1024, 2000
# What a run or `fit` replaces or removes, without asking who wrote it.
REPLACED_FILES = (
    *("config.json", "metrics.json", "usual.json", "dashboards.json", "scalars.jsonl", "best.pth"),
    *("curve.png", "keypoints.png", "held_out.gif", "training_frames.gif", "training.png"),
    *("plan.json", "next_frame.txt", "learning_curve.png", "suspect_labels.csv"),
    *("teacher.csv", "teacher.safetensors"),
)
KEPT = "{file} has the name of a file that this command may replace. Yours is kept as {copy}."


def digest_files(files: Sequence[str | Path]) -> str:
    """Return a SHA-256 of the content of files, in their order; their paths do not count.

    It covers the size of each file. To stay fast, it covers the bytes of at most 2,000 evenly
    spaced files, the last among them. Of each, it reads at most 256 MiB in evenly spaced blocks.

    Raises:
        OSError: a file cannot be read.
    """
    digest, step = hashlib.sha256(), math.ceil(len(files) / MAX_FILES)
    for index, path in enumerate(files):
        size = os.path.getsize(path)
        digest.update(size.to_bytes(8, "little"))
        if (len(files) - 1 - index) % step == 0:
            with open(path, "rb") as file:
                for start in range(0, size, max(BLOCK_BYTES, math.ceil(size / MAX_BLOCKS))):
                    file.seek(start)
                    digest.update(file.read(BLOCK_BYTES))
    return digest.hexdigest()


def read_record(folder: Path) -> dict[str, Any]:
    """Return the record of a folder: ``command``, and the digests of its ``inputs`` by name.

    ``scored`` is the digest of the checkpoint that ``metrics.json`` is of, and ``outputs`` is that
    of :func:`registry.io.folders.replace_outputs`. Any key may be absent.

    Raises:
        ConfigError: the record is damaged.
    """
    file = folder / RECORD_FILE
    try:
        record = json.loads(file.read_text(encoding="utf-8")) if file.is_file() else {}
    except ValueError, RecursionError:
        record = None
    if not isinstance(record, dict) or not all(
        isinstance(record.get(key, {}), dict) for key in ("inputs", "outputs")
    ):
        raise ConfigError(
            f"'{file}' is damaged. Copy it again, or delete it if the inputs are unchanged."
        )
    for marks, command in COMMAND_MARKS.items():
        if "command" not in record and all(
            (folder / mark.removeprefix("not ")).is_file() != mark.startswith("not ")
            for mark in marks
        ):
            record["command"] = command
    return record


def check_owner(folder: Path, command: str, flag: str = "--out") -> None:
    """Raise ConfigError if another command has written a model into a folder, or has begun to."""
    owner = read_record(folder).get("command", command)
    if owner != command:
        raise ConfigError(
            f"'{folder}' holds the work of keypoint-zoo {owner}, which {command} would overwrite. "
            f"Give another {flag}, or move that folder away."
        )


def check_unchanged(folder: Path, inputs: Mapping[str, str | None], advice: str) -> None:
    """Raise ConfigError if a folder was made from other inputs; it names the first that differs.

    Args:
        folder: it holds results.
        inputs: the digest of each input, by its name in messages; None if it is not given.
        advice: a sentence on what to do.
    """
    stored = read_record(folder).get("inputs", {})
    for name, digest in inputs.items():
        if stored.get(name, digest) != digest:
            raise ConfigError(f"the content of {name} has changed since '{folder}' began. {advice}")


def write_record(folder: Path, command: str | None, inputs: Mapping[str, str | None]) -> None:
    """Record the inputs of a folder, whose lock the caller holds.

    Args:
        folder: it keeps its first command.
        command: None if it writes no model, and so leaves the folder open to others.
        inputs: as for :func:`check_unchanged`.
    """
    record = read_record(folder)
    if command is not None:
        record = {"command": command, **record}
    _write(folder, {**record, "inputs": {**record.get("inputs", {}), **inputs}})


def record_scores(folder: Path) -> None:
    """Record that a folder's ``metrics.json`` is of its present ``last.pth``."""
    if (folder / "last.pth").is_file():
        update_record(folder, scored=digest_files([folder / "last.pth"]))


def has_stale_scores(folder: Path) -> bool:
    """Return whether a folder's ``metrics.json`` is known to be of another ``last.pth``."""
    scored = read_record(folder).get("scored")
    return scored is not None and scored != digest_files([folder / "last.pth"])


def update_record(folder: Path, **values: Any) -> None:
    """Replace keys in the record of a folder, whose lock the caller holds."""
    _write(folder, {**read_record(folder), **values})


def _write(folder: Path, record: Mapping[str, Any]) -> None:
    file = folder / RECORD_FILE
    has_begun = (folder / "last.pth").is_file() or (
        file.is_file() and "command" in read_record(folder)
    )
    if "command" in record and not has_begun:
        keep_users_files(folder)
    write_json(file, record)


def keep_users_files(folder: Path) -> None:
    """Copy those files aside that have the name of one of ours, and say so."""
    for name in REPLACED_FILES:
        file = folder / name
        if not file.is_file():
            continue
        copy = _name_copy(file)
        with atomic_write(copy) as temporary:
            shutil.copy(file, temporary)
        show(Finding("file_kept", KEPT, "note", file=file, copy=copy.name))


def _name_copy(file: Path) -> Path:
    """Return a path beside a file that is free, or has its content already."""
    endings = chain(["kept"], (f"kept_{number}" for number in count(2)))
    paths = (file.with_stem(f"{file.stem}_{ending}") for ending in endings)
    return next(p for p in paths if not p.exists() or filecmp.cmp(file, p, shallow=False))
