"""Measure the table of errors by the number of labels in docs/results/few-labels.md.

    python tools/docs/measure_points.py RECORDINGS --sets mouse flies --labels 5 10 --draws 1 2 3

Each dataset is divided into two halves of alternating stretches. A draw takes its labels and its
unlabelled frames from the first half, and is scored on the second. Finished draws are kept in
--out, so the table can be filled over several calls, or by one process per core. Prints a line of
JSON for each draw, with errors in % of the crop's side.
"""

from __future__ import annotations

import argparse
import csv
import json
import sys
import time
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import product
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import cv2
import numpy as np

from components.data.formats.detect_format import read_labels
from components.data.formats.penn_300w import FACE_FLIPS, FACE_NAMES
from components.data.media.frame_iterators import iter_images, iter_video_frames
from components.data.store.reader import FrameStore
from components.data.store.writer import prepare
from components.ops.stats.ridge import fit_by_visibility, ridge
from components.readers.video import Video
from registry.config.loader import load_config
from registry.io.atomic import atomic_write
from registry.raw import RawClip
from registry.training.runner import train_and_evaluate
from zoo._compat.released_self_training import train_jobs
from zoo.benchmark.step_server import StepServer
from zoo.fewshot.evaluation.batch_predict import predict_keypoints
from zoo.fewshot.fit import fit
from zoo.fewshot.labels.label_table import from_normalized, locate_frames, write_labels
from zoo.fewshot.planning.config_options import default_options
from zoo.fewshot.recipe import PIXEL_CONFIG
from zoo.models.load import load

HALVES = ("known", "scored")
IMAGE_SIZE = 128  # of the prepared images
PERCENTILES = (3, 5, 10, 20, 80, 90, 95, 97)  # of grey, as thresholds; the best result counts
MOUSE_STRETCH = 5  # labelled images of a mouse
FLY_CROP_PX = 192  # side of its crop, pixels
FLY_STRETCH = 50  # frames
MIN_FLY_SPEED = 1.0  # pixels by which the points of a fly move per frame, on average

Halves = Iterator[tuple[int, RawClip]]  # pairs of a half's index and a clip


def split_stretches(paths: list[Path], xy: Any, boxes: Any = None) -> Halves:
    """Yield the labelled images of one recording, as two halves of alternating stretches."""
    for half in range(2):
        indices = np.flatnonzero(np.arange(len(paths)) // MOUSE_STRETCH % 2 == half)
        files = [paths[i] for i in indices]
        clip = RawClip(HALVES[half], partial(iter_images, files), frames=[f.name for f in files])
        yield half, replace(clip, xy=xy[indices], boxes=None if boxes is None else boxes[indices])


def mouse(recordings: Path) -> tuple[Any, Halves]:
    """DeepLabCut's example openfield-Pranav-2018-10-30, cropped by ``prepare video``."""
    root = recordings / "mouse_openfield"
    folder = root / "labeled-data" / "m4s1"
    reader = Video(raw=str(folder), annotations=str(root / "CollectedData.csv"))
    (clip,) = reader.clips()
    return reader.keypoint_names, split_stretches(
        [folder / f for f in clip.frames], clip.xy, clip.boxes
    )


def treadmill(recordings: Path) -> tuple[Any, Halves]:
    """Lightning Pose's mirror-mouse-example, whole images."""
    root = recordings / "mouse_treadmill"
    labels = read_labels(root / "CollectedData.csv")
    return labels.names, split_stretches([root / file for file in labels.files], labels.xy)


def flies(recordings: Path) -> tuple[Any, Halves]:
    """SLEAP's tests/data/tracks/clip.mp4, cropped around the tracks; labelled where a fly moves."""
    root = recordings / "flies"
    stored = np.load(root / "tracks.npz")
    tracks = stored["tracks"]  # (T, 2, J, 2)
    corners = np.nanmean(tracks, axis=2).round() - FLY_CROP_PX // 2
    boxes = np.concatenate((corners, np.full_like(corners, FLY_CROP_PX)), axis=-1)
    speed = np.nanmean(np.linalg.norm(np.gradient(tracks, axis=0), axis=-1), axis=-1)
    xy = np.where((speed > MIN_FLY_SPEED)[..., None, None], tracks, np.nan)

    def clips() -> Halves:
        for start, fly in product(range(0, len(xy), FLY_STRETCH), range(2)):
            indices = range(start, start + FLY_STRETCH)
            if np.isfinite(xy[indices, fly]).any():
                images = partial(iter_video_frames, root / "clip.mp4", indices)
                clip = RawClip(
                    f"{start:04d}_{fly}", images, boxes=boxes[indices, fly], xy=xy[indices, fly]
                )
                yield start // FLY_STRETCH % 2, clip

    return tuple(map(str, stored["node_names"])), clips()


def faces(recordings: Path) -> tuple[Any, Halves]:
    """YouTube Faces with 68 points, from Udacity's P1_Facial_Keypoints: one image per person."""
    root = recordings / "faces_ytf68"
    with (root / "landmarks.csv").open(encoding="utf-8") as file:
        persons = {row[1]: row for row in list(csv.reader(file))[1:]}

    def clips() -> Halves:
        for number, (person, row) in enumerate(sorted(persons.items())):
            images = partial(iter_images, [root / "images" / Path(row[0]).name])
            yield number % 2, RawClip(person, images, xy=np.array(row[4:], float).reshape(1, -1, 2))

    return FACE_NAMES, clips()


SETS = {read.__name__: read for read in (mouse, treadmill, flies, faces)}


def prepare_halves(name: str, recordings: Path, out: Path) -> None:
    """Write the sets ``known`` and ``scored`` into a folder."""
    names, halves = SETS[name](recordings)
    clips = list(halves)
    for number, half in enumerate(HALVES):
        reader = SimpleNamespace(
            about=Video.about,
            keypoint_names=names,
            edges=(),
            lossless=False,
            own_recordings=False,
            flip_pairs=FACE_FLIPS if name == "faces" else (),
            clips=partial(iter, [clip for index, clip in clips if index == number]),
        )
        prepare(reader, out / half, origin={}, image_size=IMAGE_SIZE)


def measure_draw(folder: Path, count: int, seed: int, unet: bool, fit_only: bool) -> dict[str, Any]:
    """Return the errors from one draw of labels."""
    known, out = folder / "known", folder / f"{count}_labels_{seed}"
    data, labels = FrameStore(known), out / "labels.csv"
    chosen = locate_frames(data, np.random.default_rng(seed).permutation(data.labelled)[:count])
    points = {frame: data.points(*frame)[0] for frame in chosen}
    write_labels(labels, from_normalized(data, points.items()))
    # Set as a user would: five labels, or ten similar ones, do not show if the subject is upright.
    overrides = [
        f"rotation={180 if folder.name in ('mouse', 'flies') else 15}",
        f"train.seed={seed}",
    ]
    options = default_options(known, labels, overrides)
    options |= {"data.test.root": str(folder / "scored"), "data.test.annotations": None}
    cfg = load_config(PIXEL_CONFIG, options)
    result_file = out / "result.json"
    result = json.loads(result_file.read_text("utf-8")) if result_file.is_file() else {}
    if not fit_only and "named" not in result:
        start = time.process_time()
        train_jobs([(cfg, out / "named")])
        (row,) = json.loads((out / "named" / "metrics.json").read_text("utf-8"))
        result |= {
            "named": row["value"],
            "seconds": time.process_time() - start,
            **row["baselines"],
        }
    if not fit_only and "threshold" not in result:
        result["threshold"] = min(ridge_on_blobs(folder, chosen, p) for p in PERCENTILES)
    if not fit_only and unet and "unet" not in result:
        result["unet"] = plain_unet(options, result["seconds"], out / "unet")
    if "expected" not in result:
        result |= measure_fit(known, labels, overrides, out / "fit")
    with atomic_write(result_file) as temporary:
        temporary.write_text(json.dumps(result), encoding="utf-8")
    return result


def measure_fit(known: Path, labels: Path, options: list[str], out: Path) -> dict[str, Any]:
    """Return the true and the expected error of ``fit``, and that of its small model."""
    estimate = fit(known, out, labels=labels, options=options)
    scored = FrameStore(known.with_name("scored"), IMAGE_SIZE)
    frames = locate_frames(scored, scored.labelled)
    truth = np.stack([scored.points(*frame)[0] for frame in frames])
    truth[(np.abs(truth) > 1).any(axis=-1)] = np.nan
    result = {"expected": estimate.expected_error, "interval": estimate.confidence_interval}
    for name, folder in (("fit", out), ("small", out / "small")):
        if folder.is_dir():
            xy, _ = predict_keypoints(load(folder), [scored.image(*frame) for frame in frames])
            result[name] = 50 * np.nanmean(np.linalg.norm(xy - truth, axis=-1), axis=1).mean()
    return result


def blob_features(image: Any, percentile: float) -> Any:
    """Return centre, second moments and axis (7,) of the largest dark, or bright, region."""
    grey = cv2.cvtColor(image, cv2.COLOR_RGB2GRAY)
    threshold = np.percentile(grey, percentile)
    mask = grey <= threshold if percentile < 50 else grey >= threshold
    regions = cv2.connectedComponents(mask.astype(np.uint8))[1]
    pixels = np.argwhere(regions == 1 + np.bincount(regions.ravel())[1:].argmax()) / IMAGE_SIZE
    centre, moments = pixels.mean(axis=0), np.cov(pixels.T)
    axis = np.linalg.eigh(moments)[1][:, -1]
    axis *= np.sign((((pixels - centre) @ axis) ** 3).sum())  # towards the thin end
    return np.concatenate((centre, moments[np.triu_indices(2)], axis))


def ridge_on_blobs(folder: Path, chosen: Any, percentile: float) -> float:
    """Return the error of ridge on a thresholded blob; ``ridge_blob`` needs a still background."""
    known, scored = (FrameStore(folder / half, IMAGE_SIZE) for half in HALVES)
    halves = (known, chosen), (scored, locate_frames(scored, scored.labelled))
    x, x_test = (
        np.stack([blob_features(data.image(*frame), percentile) for frame in ids])
        for data, ids in halves
    )
    labels, truth = (np.stack([data.points(*frame)[0] for frame in ids]) for data, ids in halves)
    scale, groups = x.std(axis=0) + 1e-9, np.arange(len(x))
    predicted = fit_by_visibility(
        labels, len(x_test), lambda rows, y: ridge(x[rows] / scale, y, x_test / scale, groups[rows])
    )
    return 50 * float(np.nanmean(np.linalg.norm(predicted - truth, axis=-1)))


def plain_unet(options: dict[str, Any], seconds: float, out: Path) -> float:
    """Return the error of a 64-pixel U-Net that Adam trains on rotated images for ``seconds``."""
    cfg = load_config(PIXEL_CONFIG, {**options, "image_size": 64})
    cfg["model"] |= {"tta_rotations": 1, "bottleneck": {"type": "bottlenecks/peak"}}
    cfg["data"]["transforms"] = cfg["data"]["transforms"][2:]  # neither mirrored nor warped
    cfg["train"] |= {"muon": None, "lr": 3e-3, "batch_size": 16}
    step_seconds = np.median(StepServer(cfg).time("20")["processor_seconds"])
    cfg = load_config(cfg, {"train.iterations": round(seconds / step_seconds)})
    return train_and_evaluate(cfg, out, resume="auto").rows[0]["value"]


def main() -> None:
    """Measure the draws that the command line asks for."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("recordings", type=Path)
    parser.add_argument("--sets", nargs="+", choices=SETS, default=list(SETS))
    parser.add_argument("--labels", nargs="+", type=int, default=[10])
    parser.add_argument("--draws", nargs="+", type=int, default=[1, 2, 3, 4, 5])
    parser.add_argument("--unet", action="store_true", help="also train the plain U-Net")
    parser.add_argument("--fit-only", action="store_true", help="no baselines")
    parser.add_argument("--out", type=Path, default=Path("work_dirs/points"))
    args = parser.parse_args()
    for seed, count, name in product(args.draws, args.labels, args.sets):
        prepare_halves(name, args.recordings, args.out / name)
        result = measure_draw(args.out / name, count, seed, args.unet, args.fit_only)
        sys.stdout.write(json.dumps({"set": name, "labels": count, "draw": seed, **result}) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
