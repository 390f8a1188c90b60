"""Place the poses of ``--poses`` in the frames, if their file lacks the size of its images."""

import warnings
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np

from components.datasets.frames import Frames
from components.datasets.poses import Poses
from registry.build import build
from registry.findings import Finding
from registry.framing import unwrap_node
from registry.runtime.progress import write_line

PROBE_SIZE = 8  # only the names and sizes of the frames are needed
OUTLIER_SHARE = 0.01  # of the points of the poses, on either side
MAX_OVERHANG = 0.1  # of a frame's side; a hand may leave the picture


def place_poses_in(cfg: Mapping[str, Any], source: str) -> dict[str, Any]:
    """Return the arguments that place a file's poses in a config's frames, and note them."""
    reader = unwrap_node(cfg["data"]["train"])
    if reader["type"] != "datasets/frames":
        return {}
    if not Path(reader["root"]).exists():  # as in a rehearsal; a real run reports it
        return {"fit": "box"}
    node = {"type": reader["type"], "root": reader["root"], "image_size": PROBE_SIZE}
    arguments, notes = place_poses(
        {"source": source}, build_quietly(node | {"pair": "same"}, "--data")
    )
    for note in notes:
        write_line(note)
    return arguments


def build_quietly(node: Mapping[str, Any], flag: str) -> Any:
    """Return a dataset; a fault in it is reported as one of that flag."""
    with warnings.catch_warnings(action="ignore"):  # each run gives these again
        return build(dict(node), flag, "datasets")


def place_poses(prior: Mapping[str, Any], frames: Frames) -> tuple[dict[str, Any], list[Finding]]:
    """Return the arguments that place poses whose file has no image size, and a note on them."""
    poses: Poses = build_quietly({"type": "datasets/poses", **prior, "fit": "box"}, "--poses")
    placement = poses.get_placement()
    if placement.sizes[placement.units == "pixels"].all():
        return {}, []
    sizes = [frames.size(indices[0]) for _, indices in frames.clip_ranges()]
    choices, counts = np.unique(np.round(sizes).astype(int), axis=0, return_counts=True)
    size = choices[counts.argmax()]
    points = placement.xy.reshape(-1, 2) / size
    low, high = np.quantile(points, (OUTLIER_SHARE, 1 - OUTLIER_SHARE), axis=0)
    is_inside = (low > -MAX_OVERHANG).all() and (high < 1 + MAX_OVERHANG).all()
    # The poses of smaller pictures would all lie in the upper left corner.
    if is_inside and (high > 0.5).all() and frames.crop_scale is None:
        message = "the poses' file has no image size, so that of the clips is taken: {size}"
        note = Finding("pose_size", message, "note", size=f"{size[0]} x {size[1]}")
        return {"size": size.tolist()}, [note]
    message = (
        "the poses' file has no image size, and that of the clips does not suit it, so each pose "
        "gets a random size and place. To keep them, give the option data.prior.size=W,H"
    )
    return {"fit": "box"}, [Finding("poses_in_boxes", message, "note")]
