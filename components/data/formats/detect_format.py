"""Read an annotation file of any supported format."""

from __future__ import annotations

import os
from pathlib import Path

from components.data.formats.annotations import Annotations
from components.data.formats.coco import read_coco
from components.data.formats.csv_tables import read_table
from components.data.formats.deeplabcut import read_deeplabcut
from components.data.formats.hdf5 import open_hdf5
from components.data.formats.imglab import read_imglab
from components.data.formats.penn_300w import read_pts
from components.data.formats.sleap import is_analysis_file, read_sleap
from components.data.formats.yolo import is_yolo, read_yolo


def read_annotations(path: str | os.PathLike[str], predictions: bool | None = None) -> Annotations:
    """Read COCO, YOLO, CSV, DeepLabCut (.csv, .h5), SLEAP (.slp, .h5), imglab (.xml) or .pts files.

    Formats that share a suffix are distinguished by content.

    Args:
        path: the file, or the folder of a YOLO dataset or of .pts files.
        predictions: also read the predicted instances of a SLEAP project. If None, they are read
            only from a file without labels.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is empty, damaged, of another format, or exceeds a size limit.
    """
    suffix = Path(path).suffix.lower()
    if suffix in (".yaml", ".yml") or is_yolo(path):
        return read_yolo(path)
    if Path(path).is_dir() or suffix == ".pts":
        return read_pts(path)
    if suffix == ".json":
        return read_coco(path)
    if suffix == ".xml":
        return read_imglab(path)
    if suffix == ".slp":
        return read_sleap(path, predictions)
    if suffix in (".h5", ".hdf5"):
        return read_h5(path, predictions)
    return read_table(path)


def read_h5(path: str | os.PathLike[str], predictions: bool | None = None) -> Annotations:
    """Read an HDF5 file of DeepLabCut or SLEAP; arguments and errors as in `read_annotations`."""
    with open_hdf5(path, "HDF5 files") as file:
        is_sleap = is_analysis_file(file) or "videos_json" in file
    if is_sleap:
        return read_sleap(path, predictions)
    labels = read_deeplabcut(path)
    if not labels.visible.any():
        raise ValueError(f"'{path}': no row has the coordinates of a point. Label some frames.")
    return labels
