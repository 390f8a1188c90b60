"""Earlier results: the record of one animal before 0.11.0, and the measures of zones of 0.11.0."""

import csv
import hashlib
import json
import re
from pathlib import Path
from typing import Any

import numpy as np

FORMER_RECORD_SUFFIXES = ("_results.sha256", "_source.txt")
FORMER_ZONES_NOTE = (
    "these are the figures of the table that keypoint-zoo 0.11.0 wrote, which count jitter as "
    "distance and pauses as time. Predict again, or measure dataclasses.replace(tracks)."
)
ESCAPE_OF_FORMULA = r"^'(?='*(?:\s*[-=+@]|[\t\r]))"
FORMER_MEASURES = {
    "frames": int,
    "seconds": float,
    "entries": int,
    "distance_px": float,
    "distance_cm": float,
}


def read_former_record(root: Path, name: str) -> tuple[dict[str, str], str]:
    """Return the SHA-256 of a result's files by their paths, and its video or first image.

    Both are empty if their file is missing.
    """
    text, source = (
        path.read_bytes().decode("utf-8", "surrogateescape") if path.is_file() else ""
        for path in (root / (name + suffix) for suffix in FORMER_RECORD_SUFFIXES)
    )
    lines = re.findall(r"^([0-9a-f]{64})  ((?:[\w-]+/)?[^/\0\n]+)$", text, re.MULTILINE)
    return {file: digest for digest, file in lines}, source.partition("\0")[0].strip("\n")


def read_former_zones(record: Path) -> list[dict[str, Any]] | None:
    """Return the rows of the table of zones that 0.11.0 wrote beside a readable ``.npz`` file.

    That release measured in another way, and wrote no table of visits. Its figures may have been
    published, so a result keeps them until it is written again. None stands for any other file,
    and for a table that is gone or edited.
    """
    with record.open("rb") as file, np.load(file) as stored:
        files = json.loads(stored["about"].item()).get("files", {}) if "about" in stored else {}
    name = record.name.removesuffix("_tracks.npz")
    table = record.with_name(f"{name}_zones.tsv")
    if f"{name}_visits.tsv" in files or not table.is_file():
        return None
    content = table.read_bytes()
    if hashlib.sha256(content).hexdigest() != files.get(table.name):
        return None
    lines = content.decode("utf-8", "surrogateescape").splitlines(keepends=True)
    return [
        {key: re.sub(ESCAPE_OF_FORMULA, "", row[key]) for key in ("individual", "region", "zone")}
        | {key: kind(row[key]) if row[key] else None for key, kind in FORMER_MEASURES.items()}
        for row in csv.DictReader(lines, delimiter="\t")
    ]
