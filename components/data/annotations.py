"""Former home of the annotation formats, which live in `components.data.formats`."""

from components.data.formats.annotations import (
    MISSING,
    OCCLUDED,
    VISIBLE,
    Annotations,
    keypoint_indices,
    make_annotations,
)
from components.data.formats.coco import read_coco, write_coco
from components.data.formats.csv_tables import read_csv, write_csv
from components.data.formats.csv_tables import read_rows as table_rows
from components.data.formats.text import native_name, read_text

__all__ = [
    "MISSING",
    "OCCLUDED",
    "VISIBLE",
    "Annotations",
    "keypoint_indices",
    "make_annotations",
    "native_name",
    "read_coco",
    "read_csv",
    "read_text",
    "table_rows",
    "write_coco",
    "write_csv",
]
