"""Score whether the hooves of a walking animal keep their names, from no, one and ten labels.

    python tools/docs/measure_gait.py CLIP... --hooves 4,7 15,20 [--labels 0 1 10] [--config NAME]

Each CLIP is a folder with clip.mp4, and with joints.csv, whose columns are frame, joint, x and y.
The first two joints lie on the head, and their distance is the unit. Labels come from the first
half of a clip, and the second half is scored. Every run starts anew, and takes two to four minutes.
"""

import argparse
import json
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import numpy as np
from scipy.optimize import linear_sum_assignment

import zoo
from registry.type_aliases import Array

JOINT_RADIUS, HOOF_RADIUS = 0.3, 0.5  # in units; the first is that of Horse-10
MIN_LABELLED_SHARE = 0.75  # of the joints, in a frame that is used
NUM_EARLY_FRAMES = 40  # among which a single label is chosen


def read_joints(clip: Path) -> tuple[Array, Array]:
    """Return the numbers (F,) of the well labelled frames, and their joints (F, J, 2)."""
    rows = np.loadtxt(clip / "joints.csv", delimiter=",", skiprows=1)
    frames, joints = rows[:, :2].astype(int).T
    xy = np.full((frames.max() + 1, joints.max() + 1, 2), np.nan)
    xy[frames, joints] = rows[:, 2:]
    used = np.flatnonzero(np.isfinite(xy[..., 0]).mean(axis=1) >= MIN_LABELLED_SHARE)
    return used, xy[used]


def choose_labels(xy: Array, hooves: Array, count: int) -> list[int]:
    """Return rows from all over the first half, or the early one with the hooves most apart."""
    half = len(xy) // 2
    if count > 1:
        return list(np.linspace(0, half, count).astype(int))
    early = xy[: min(half, NUM_EARLY_FRAMES)]
    gaps = np.linalg.norm(early[:, hooves[:, 0]] - early[:, hooves[:, 1]], axis=-1).min(axis=1)
    return [int(np.lexsort((-np.nan_to_num(gaps), np.isnan(early).sum(axis=(1, 2))))[0])]


def share_near(found: Array, truth: Array, radius: float) -> float:
    """Return the percentage of labelled points (..., 2) with their prediction within a radius."""
    is_near = np.linalg.norm(found - truth, axis=-1) < radius
    return round(100 * float(is_near[np.isfinite(truth[..., 0])].mean()), 1)


def score_hooves(found: Array, truth: Array) -> dict[str, float]:
    """Return the share of right hooves (F, P, 2, 2), and the correlation of each pair's lead."""
    leads, true_leads = ((xy[:, :, 0, 0] - xy[:, :, 1, 0]).T for xy in (found, truth))
    correlations = [
        np.corrcoef(np.nan_to_num(lead[np.isfinite(true)]), true[np.isfinite(true)])[0, 1]
        for lead, true in zip(leads, true_leads)
    ]
    gait = round(float(np.mean(correlations)), 2)
    return {"hooves": share_near(found, truth, HOOF_RADIUS), "gait": gait}


def measure(
    data: zoo.PreparedSet, clip: Path, hooves: Array, count: int, config: str | None, out: Path
) -> dict[str, float]:
    """Train on so many labels, and return the scores and the CPU seconds."""
    frames, xy = read_joints(clip)
    unit = np.nanmedian(np.linalg.norm(xy[:, 0] - xy[:, 1], axis=-1))
    start = time.process_time()
    if count:
        lines = ["file," + ",".join(f"j{j}_x,j{j}_y" for j in range(xy.shape[1]))]
        for row in choose_labels(xy, hooves, count):
            cells = ("" if np.isnan(value) else str(value) for value in xy[row].flat)
            lines.append(f"clip/{frames[row]:06d},{','.join(cells)}")
        (labels := out.with_suffix(".csv")).write_text("\n".join(lines), "utf-8")
        run = zoo.fit(data, out, labels=labels, config=config).folder
    else:
        run = zoo.train(config or "discovery_student", data, work_dir=out).work_dir
    scores = {"seconds": round(time.process_time() - start)}
    found, xy = zoo.predict(run, data).xy[frames, 0] / unit, xy / unit
    if count:
        found, xy = (each[len(xy) // 2 + 1 :] for each in (found, xy))
        joints = {"joints": share_near(found, xy, JOINT_RADIUS)}
        return joints | score_hooves(found[:, hooves], xy[:, hooves]) | scores
    distances = np.linalg.norm(found[:, None] - xy[:, hooves.ravel(), None], axis=-1)
    nearest = linear_sum_assignment((distances < HOOF_RADIUS).sum(axis=0), maximize=True)[1]
    return score_hooves(found[:, nearest.reshape(hooves.shape)], xy[:, hooves]) | scores


def main(words: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("clips", metavar="CLIP", nargs="+", type=Path)
    parser.add_argument("--hooves", nargs="+", required=True, help="the joints of each pair")
    parser.add_argument("--labels", nargs="+", type=int, default=[0, 1, 10])
    parser.add_argument("--config", help="another recipe of fit, or config of discovery")
    args = parser.parse_args(words)
    hooves = np.array([pair.split(",") for pair in args.hooves], int)
    for clip in args.clips:
        with tempfile.TemporaryDirectory() as work:
            data = zoo.prepare(clip / "clip.mp4", Path(work, "set"))
            for count in args.labels:
                scores = measure(data, clip, hooves, count, args.config, Path(work, f"run{count}"))
                print(clip.name, count, json.dumps(scores), flush=True)


if __name__ == "__main__":
    main()
