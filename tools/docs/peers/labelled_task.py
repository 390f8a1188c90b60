"""The files that the scripts for ten labels share.

A task is a folder with ``fit.csv`` and ``test.csv``. Each row of these has the path of a square
image within that folder, and then x and y of each keypoint in pixels; a hidden one is left empty.
"""

import argparse
import csv
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np


class Split(NamedTuple):
    """Keypoint names, image files, their keypoints (N, K, 2), and the side of the images."""

    names: list[str]
    files: list[Path]
    xy: Any
    side: int

    def inside(self) -> Any:
        """Return the keypoints with NaN for those outside the image."""
        is_inside = ((self.xy >= 0) & (self.xy <= self.side - 1)).all(axis=-1, keepdims=True)
        return np.where(is_inside, self.xy, np.nan)

    def describe_error(self, found: Any) -> str:
        """Return the error in % of the side; a missing point is off by half the side."""
        errors = 100 * np.linalg.norm(found - self.xy, axis=-1) / self.side
        errors = np.nan_to_num(errors, nan=50)[np.isfinite(self.xy[..., 0])]
        return f"mean error {errors.mean():.2f}, median {np.median(errors):.2f}"


def read_split(table: Path) -> Split:
    """Read ``fit.csv`` or ``test.csv``."""
    with table.open(encoding="utf-8", newline="") as stream:
        header, *rows = csv.reader(stream)
    names = [column.removesuffix("_x") for column in header[1::2]]
    files = [table.absolute().parent / row[0] for row in rows]
    values = np.array([[float(cell or "nan") for cell in row[1:]] for row in rows])
    return Split(names, files, values.reshape(len(rows), -1, 2), len(cv2.imread(str(files[0]))))


def make_parser(description: str) -> argparse.ArgumentParser:
    """Return a parser with the arguments that both scripts have."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("task", type=Path, help="a folder with fit.csv and test.csv")
    parser.add_argument("work", type=Path, help="a new folder for the training")
    parser.add_argument("--from-above", action="store_true", help="the subject faces any direction")
    return parser
