"""Read labels or results in any supported format."""

import os
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import numpy as np

from components.data.formats.coco import read_coco
from components.data.formats.csv_tables import read_table
from components.data.formats.deeplabcut import read_deeplabcut
from components.data.formats.frame_names import list_frames
from components.data.formats.hdf5 import open_hdf5
from components.data.formats.imglab import read_imglab
from components.data.formats.labelling_tools.cvat import is_cvat, read_cvat
from components.data.formats.labelling_tools.label_studio import is_label_studio, read_label_studio
from components.data.formats.labels import Labels
from components.data.formats.landmark_dumps import is_landmark_dump, read_landmark_dump
from components.data.formats.npz import read_npz
from components.data.formats.nwb import read_nwb
from components.data.formats.pose_tables import read_pose_table
from components.data.formats.pts import read_pts
from components.data.formats.sleap import is_analysis_file, read_sleap
from components.data.formats.text import read_text
from components.data.formats.yolo import is_yolo, read_yolo_dataset

EXPORT_FILES = ("annotations.xml", "result.json", "annotations/person_keypoints_*.json")


def read_labels(
    path: str | os.PathLike[str], predictions: bool | None = None, *, is_result: bool = False
) -> Labels:
    """Read a file of COCO, YOLO, CSV, DeepLabCut, SLEAP, CVAT, Label Studio, imglab, NWB or NumPy.

    Formats that share a suffix are distinguished by content. Stand-ins for missing points, such as
    -1, -1, are missing. The caller passes the `Labels.notes` on to the user.

    Args:
        path: the file, or the folder of a YOLO dataset, of an export or of .pts files.
        predictions: also read the predicted instances of a SLEAP project. If None, they are read
            only from a file without labels.
        is_result: read a model's predictions as such. They may have no point at all, a score of 0
            may be a rounded one, a table may be of any length, and filled points are kept.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is empty, damaged, of another format, or exceeds a size limit.
    """
    read_csv = partial(read_table, is_result=is_result)
    return _clean(_read(path, is_result or predictions, is_result, read_csv), path, is_result)


def read_poses(path: str | os.PathLike[str]) -> Labels:
    """Read a file as `read_labels` does, but a table need not name images; see `pose_tables`.

    It also reads `landmark_dumps`. Such a file is often one frame, so it may have no point.
    """
    if is_landmark_dump(Path(path)):
        return hide_stand_ins(read_landmark_dump(Path(path)), path)
    return _clean(_read(path, None, False, read_pose_table), path, False)


def _clean(labels: Labels, path: str | os.PathLike[str], is_result: bool) -> Labels:
    labels = hide_stand_ins(labels, path, is_result)
    labels = labels if is_result else labels.without_filled()
    if not (labels.names if is_result else labels.has_points.any()):
        raise ValueError(
            f"'{path}': no row or object has the coordinates of a keypoint. Label some frames, or "
            "export the keypoints and not only boxes."
        )
    return labels


def _read(
    path: str | os.PathLike[str],
    predictions: bool | None,
    is_result: bool,
    read_csv: Callable[[str], Labels],
) -> Labels:
    if Path(path).suffix.lower() in (".yaml", ".yml") or is_yolo(path):
        return read_yolo_dataset(path).labels
    path = find_export(path)
    suffix = Path(path).suffix.lower()
    if Path(path).is_dir() or suffix == ".pts":
        return read_pts(path)
    if suffix in (".json", ".xml"):
        text = read_text(path)
        if suffix == ".xml":
            read = read_cvat if is_cvat(text) else read_imglab
        else:
            read = read_label_studio if is_label_studio(text) else read_coco
        del text  # it may take a gigabyte
        return read(path)
    if suffix in (".npz", ".nwb"):
        return read_npz(path) if suffix == ".npz" else read_nwb(path)
    if suffix in (".h5", ".hdf5"):
        with open_hdf5(path, "HDF5 files") as file:
            is_sleap = is_analysis_file(file) or "videos_json" in file
        return read_sleap(path, predictions) if is_sleap else read_deeplabcut(path, is_result)
    return read_sleap(path, predictions) if suffix == ".slp" else read_csv(path)


def find_export(path: str | os.PathLike[str]) -> str:
    """Return the label file in the folder of an export of CVAT or Label Studio; else `path`.

    Raises:
        ValueError: the folder has several.
    """
    files = sorted(file for pattern in EXPORT_FILES for file in Path(path).glob(pattern))
    if len(files) > 1:
        raise ValueError(
            f"'{path}' has several label files: {', '.join(f.name for f in files)}. Pass one."
        )
    return os.fspath(files[0] if files else path)


def hide_stand_ins(labels: Labels, path: str | os.PathLike[str], is_result: bool = False) -> Labels:
    """Make the points at 0, 0 or at one whole negative number twice missing, with a note.

    A keypoint that is always at 0, 0 stays, since it may be a corner of the apparatus. So does a
    point of a result that has a positive score there, and everything in a result's ``npz``.
    """
    x, y = labels.xy[..., 0], labels.xy[..., 1]
    is_hidden = (x == y) & (x <= 0)
    if not is_hidden.any() or (is_result and labels.format == "npz"):
        return labels
    at_origin = is_hidden & (x == 0)
    is_meant = at_origin & (at_origin == np.isfinite(x)).all(axis=0)
    if is_result and labels.scores is not None:
        is_meant |= at_origin & (labels.scores > 0)
    is_hidden &= (x == np.rint(x)) & ~is_meant
    if not is_hidden.any():
        return labels
    places = " or ".join(f"{value:g}, {value:g}" for value in np.unique(x[is_hidden])[::-1][:3])
    frames = list_frames(labels.frames[frame] for frame in labels.frame_ids[is_hidden.any(axis=1)])
    note = f"'{path}': {is_hidden.sum()} points at {places} count as hidden: {frames}."
    return replace(
        labels,
        xy=np.where(is_hidden[..., None], np.nan, labels.xy),
        scores=None if labels.scores is None else np.where(is_hidden, np.nan, labels.scores),
        notes=(*labels.notes, note),
    )
