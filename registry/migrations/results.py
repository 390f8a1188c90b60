"""The small files that were the record of a result of one animal before 0.11.0."""

import re
from pathlib import Path

FORMER_RECORD_SUFFIXES = ("_results.sha256", "_source.txt")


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
