"""Read and write NumPy's ``.npz`` with every field of a result."""

import json
import math
import os
import zlib
from pathlib import Path
from typing import Any
from zipfile import BadZipFile

import numpy as np

from components.data.formats.frame_names import FrameNames
from components.data.formats.labels import Labels, filled_to_dense, from_dense, to_dense
from components.data.formats.regions import Regions, parse_regions
from registry.instances import PossibleIdSwitch

OPTIONAL_ARRAYS = ("scores", "sizes", "times", "filled", "predicted_frames")


def read_npz(path: str | os.PathLike[str]) -> Labels:
    """Read a file of `write_npz`, or a record whose array ``about`` has the small fields as JSON.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is damaged, or holds something else.
    """
    if not Path(path).is_file():
        raise FileNotFoundError(f"no file '{path}'. Check the path.")
    try:
        with Path(path).open("rb") as file, np.load(file) as stored:
            arrays = {key: stored.get(key) for key in OPTIONAL_ARRAYS}
            if (xy := stored["xy"]).ndim != 4:
                raise ValueError("xy does not have the shape (T, N, K, 2)")
            if "about" in stored:
                about = json.loads(stored["about"].item())
            else:
                about = {key: stored[key].tolist() for key in stored.keys() - {"xy", *arrays}}
                about["doubtful"] = json.loads(about.get("doubtful", "[]"))
        frames, fps = about["frames"], about["fps"]
        layout = parse_regions(json.loads(about["regions"])) if "regions" in about else None
        return from_dense(
            about["names"],
            FrameNames(frames, len(xy)) if isinstance(frames, str) else frames,
            xy,
            individuals=about.get("individuals", ()),
            edges=tuple((a, b) for a, b in about["edges"]),
            media=about.get("source", ""),
            fps=None if fps is None or math.isnan(fps) else float(fps),
            tracked=bool(about.get("tracked", True)),
            doubtful=tuple(
                PossibleIdSwitch(t, tuple(who), why) for t, who, why in about["doubtful"]
            ),
            calibrated=bool(about.get("calibrated")),
            regions=layout and layout.for_tracking(),
            zones=layout.zones if layout else (),
            format="npz",
            source_digest=about.get("source_digest", ""),
            **arrays,
        )
    except (LookupError, TypeError, ValueError, EOFError, BadZipFile, zlib.error) as error:
        raise ValueError(
            f"'{path}' is damaged, or holds no tracks ({type(error).__name__}: {error}). Give a "
            "file that `keypoint-zoo predict` or Tracks.save wrote."
        ) from error


def write_npz(path: Path, labels: Labels, record: dict[str, Any] | None = None) -> None:
    """Write the fields of ``zoo.Tracks``: ``fps`` is NaN if unknown, and others are left out.

    Args:
        path, labels: where and what to write.
        record: further values. They and the small fields then go to ``about``, as JSON.
    """
    xy, scores = to_dense(labels)
    frames, media = labels.frames, labels.media
    arrays: dict[str, Any] = {"xy": xy, "scores": scores, "times": labels.times}
    arrays["sizes"] = labels.sizes if labels.sizes.any() else None
    arrays |= {"filled": filled_to_dense(labels), "predicted_frames": labels.predicted_frames}
    about: dict[str, Any] = {
        "names": list(labels.names),
        "edges": [[int(a), int(b)] for a, b in labels.edges],
        "source": media if isinstance(media, str) else list(media),
        "fps": None if labels.fps is None else float(labels.fps),
        "individuals": list(labels.individuals),
        "tracked": bool(labels.tracked),
        "doubtful": [[int(m.frame), [*map(int, m.individuals)], m.reason] for m in labels.doubtful],
        "calibrated": bool(labels.calibrated),
    }
    regions = labels.regions.regions if labels.regions else ()
    if shapes := (*regions, *labels.zones):
        layout = Regions(shapes[0].frame_size, regions, tuple(labels.zones))
        about["regions"] = json.dumps(layout.to_dict())
    if labels.source_digest:
        about["source_digest"] = labels.source_digest
    if record is None:
        arrays |= about | {"fps": labels.fps or math.nan, "doubtful": json.dumps(about["doubtful"])}
        arrays["edges"] = np.array(labels.edges, int).reshape(-1, 2)
        arrays["frames"] = np.fromiter(frames, f"U{max(map(len, frames))}", len(frames))
    else:
        about["frames"] = frames.prefix if isinstance(frames, FrameNames) else list(frames)
        arrays["about"] = np.array(json.dumps(about | record).encode())
    with path.open("wb") as file:
        np.savez_compressed(file, **{k: v for k, v in arrays.items() if v is not None})
