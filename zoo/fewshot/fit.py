"""Learn named keypoints from a few labelled frames, and tell how large their error will be."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Any

import numpy as np
import torch
from numpy.typing import NDArray

from components.data.formats.flip_pairs import infer_flip_pairs
from components.data.motion.point_tracking import track_forward_backward
from components.data.store.reader import FrameStore, is_prepared
from components.ops.stats.aggregate import aggregate_frames
from registry.build import build
from registry.config.loader import load_config, parse_options, parse_section
from registry.data.loader import LazyDatasets, evenly_spaced
from registry.errors import ConfigError
from registry.evaluation.evaluator import write_metrics
from registry.runtime.progress import write_line
from registry.training.runner import train, train_and_evaluate
from zoo.experiments.process_pool import run_in_processes
from zoo.fewshot.annotate import (
    POINTS,
    format_label_table,
    locate_frames,
    predict_keypoints,
    write_label_table,
)
from zoo.fewshot.linear_probe import LinearProbe
from zoo.models.load import best_device, load

CONFIG = "named_frames"
PARTS = 3  # of the labelled frames: with the whole, trainings for two or four cores
SETS = ("train", "fit", "test")  # of the config
FEWEST = 4  # labelled frames
MORE = 10  # frames
SURE = 0.9  # score from which a guess is learned
GUESSED = 400  # frames that are looked at
TRACKED = 3  # frames before and after a labelled one; farther tracks are no better than the model
AGAIN = 0.4  # of the iterations, for the second training
SHARP = 0.03  # its deviation of the spots: wider ones help to find a point, these to place it
UPRIGHT = 25  # degrees by which poses differ at most if up is always up
ENOUGH = 8  # labelled frames that can show this
TURNED = 15  # degrees by which pictures are then turned in training
COMPARED = 100  # frames in which trials are compared with the model
FAILED = 3  # times the others' distance from its points: 7 in a failed trial, else at most 1.8
POWER = 0.3  # of the number of labelled frames, with which errors fall: measured from 5 to 20
GAIN = (1 - 1 / PARTS) ** POWER  # the error of the model over that of a trial, with fewer labels
HOW = {"heatmaps": "a network of heatmaps", "ridge": "ridge regression on discovered landmarks"}

Array = NDArray[Any]
Place = tuple[int, int]  # clip and frame


@dataclass(frozen=True, slots=True)
class FitResult:
    """Keypoints that a model has learned, and their expected errors on frames of the same set.

    Attributes:
        folder: the run of the best method, for `zoo.load`, `keypoint-zoo predict` and `publish`.
        methods: ``heatmaps``, and ``ridge`` if a model was given -> expected error, as ``share``.
        names: of the J keypoints.
        frames: labelled frames that it learned from.
        error: expected distance (J,) from where a person would put each, in original pixels.
        share: expected error of all in % of the side of the crop.
        measured: that of the trials, which had two thirds of the labels; it is in metrics.json.
        interval: where that lies, with 95 % confidence; wide if the labelled frames are few.
        with_more: the same with ten more labelled frames.
        simple: the best method without a network, and its error of the same points; None if a
            keypoint is labelled in so few frames that no such method can tell it in the others.
    """

    folder: Path
    methods: Mapping[str, float]
    names: Sequence[str]
    frames: int
    error: Sequence[float]
    share: float
    measured: float
    interval: Sequence[float]
    with_more: float
    simple: tuple[str, float] | None


def fit(
    data: str | Path,
    out: str | Path,
    *,
    labels: str | Path | None = None,
    model: str | Path | None = None,
    options: Sequence[str] = (),
) -> FitResult:
    """Train ``named_frames`` on all labelled frames, and without each third of them for its error.

    Each training goes on with the points that its model found in frames without labels, where it
    was sure: an animal that it did not know is then found better. In the frames next to its
    labels, tracking adds points that the model is not sure of.

    The thirds are stretches of time. The expected error is the one measured in them, less the 11 %
    that half as many labels again usually bring: docs/results.md has how it compares with the true
    one. A third is left out if the training without it failed, which shows in the points that its
    model finds in other frames; and so is a point there, if the third has most of its labels.
    Pictures are turned in any direction as it learns, unless eight or more labelled frames show
    that up is always up; then surer points tell where to look for the others. Repeat an interrupted
    call: finished trainings are kept.

    Args:
        data: a set from ``keypoint-zoo prepare``.
        out: folder of the run.
        labels: file of its keypoints, as ``keypoint-zoo annotate`` writes it; None for
            ``points.csv`` in its folder, or else for those in the set.
        model: one that was trained without labels. A ridge regression on its landmarks is then
            tested on the same thirds and kept in ``out/ridge``; the better method is returned.
        options: further ``KEY=VALUE`` options of the config.

    Raises:
        ConfigError: there are too few labelled frames, or ``out`` has learned from others.
    """
    labels, found = _labelled(data, labels)
    folder, names, frames = Path(out), found.keypoint_names, len(found.labelled)
    points = {at: found.points(*at)[0] for at in locate_frames(found, found.labelled)}
    text, kept = format_label_table(found, names, points), folder / "trials" / POINTS
    if kept.is_file() and kept.read_text("utf-8", "surrogateescape") != text:
        raise ConfigError(f"'{out}' has learned from other labels than these. Give another --out.")
    shared = default_options(data, labels, options)
    whole = load_config(CONFIG, {**shared, "data.fit": None, "data.test": None})
    ridge = None if model is None else LinearProbe(model, whole["data"]["train"])
    todo, tested = [], kept.with_name("tested.csv")
    for k in range(PARTS):
        chosen = {f"data.{part}.without": [k, PARTS] for part in ("train", "fit")}
        tests = {"data.test.part": [k, PARTS], "data.test.annotations": str(tested.absolute())}
        cfg = load_config(CONFIG, {**shared, **chosen, **tests})
        todo.append((cfg, folder / "trials" / f"without_{k + 1}"))
    write_label_table(kept, text)
    learnable = _learnable(np.stack(list(points.values())))
    write_label_table(tested, format_label_table(found, names, dict(zip(points, learnable))))
    run_in_processes(train_jobs, [*todo, (whole, folder)])

    trials = [trial for _, trial in todo]
    pictures = FrameStore(data, whole["data"]["train"]["image_size"])
    for trial, failed in zip(tuple(trials), _failed(_points((folder, *trials), pictures))):
        if failed:
            write_line(
                f"{trial} has not learned its points; the expected error is that of the others"
            )
            trials.remove(trial)
    guessed, truth, sides, files = (np.concatenate(each) for each in zip(*map(_tried, trials)))
    others = _others([trial / "metrics.json" for trial in trials])
    folders = {"heatmaps": folder, "ridge": folder / "ridge"}
    rows = {"heatmaps": _row(guessed - truth, files, names, others)}
    if ridge is not None:
        ridge.save(folders["ridge"])
        regressed = dict(zip(ridge.frames, ridge.left_out(_parts(frames))))
        # the middle of the picture for a point that no other third shows
        guessed = np.nan_to_num(np.stack([regressed[file] for file in files]))
        rows["ridge"] = _row(guessed - truth, files, names, {**others, "untrained": None})
    for method, row in rows.items():
        row["definition"] = (
            f"Named by {HOW[method]}, from {frames} labelled frames. Mean distance from the labels "
            "of each third of these frames, of a model that learned from the other two."
        )
        write_metrics([row], folders[method] / "metrics.json")
    best, row = min(rows.items(), key=lambda each: each[1]["value"])
    # the order of the points is known better than their differences
    each = GAIN * np.sqrt([row["value"] * row["extra"][point] for point in names])
    share = GAIN * row["value"]
    return FitResult(
        folder=folders[best],
        methods={method: GAIN * row["value"] for method, row in rows.items()},
        names=names,
        frames=frames,
        error=(each / 100 * sides.mean()).tolist(),
        share=share,
        measured=row["value"],
        interval=[GAIN * end for end in row["interval"]],
        with_more=share * (frames / (frames + MORE)) ** POWER,
        simple=min(
            ((k, v) for k, v in others.items() if v is not None and k != "untrained"),
            key=lambda each: each[1],
            default=None,
        ),
    )


def _labelled(data: str | Path, labels: str | Path | None) -> tuple[str | Path | None, FrameStore]:
    """Return the file of labels, None if they are part of the set, and the set with them."""
    if not is_prepared(data):
        raise ConfigError(
            f"'{data}' is not a prepared set. Make one with keypoint-zoo prepare video."
        )
    found = FrameStore(data)
    if labels is None and Path(data, POINTS).is_file():
        labels = Path(data, POINTS)  # annotate has copied those of the set into it
    if labels is not None:
        found = FrameStore(data, annotations=str(labels))
    elif not len(found.labelled):
        raise ConfigError(
            f"'{data}' has no labelled frames. Place points with keypoint-zoo annotate {data}, "
            "or give a file of them with --labels."
        )
    poses = [found.points(*at)[0] for at in locate_frames(found, found.labelled)]
    if len(poses) < FEWEST:
        raise ConfigError(
            f"'{data}' has points in {len(poses)} of its frames. Label at least {FEWEST}."
        )
    never = np.isnan(poses).all(axis=(0, 2))
    if never.any():
        lacking = ", ".join(np.array(found.keypoint_names)[never])
        raise ConfigError(
            f"no frame has the point {lacking}. Place it with keypoint-zoo annotate, or take it "
            "out of the labels."
        )
    return labels, found


def _row(
    missed: Array, files: Array, names: Sequence[str], others: Mapping[str, float | None]
) -> dict[str, Any]:
    """Return the row of metrics.json for offsets (F, J, 2) from labels that were left out."""
    distance = 50 * np.linalg.norm(missed, axis=-1)  # in % of the side
    tested = {"type": "datasets/frames", "split": "left_out"}
    row = {
        "protocol": "left_out",
        "metric": "keypoint_error",
        "unit": "% of image",
        **aggregate_frames(np.nanmean(distance, axis=1), files.tolist(), ()),
        "baselines": others,
        "higher_is_better": False,
        "of": {"metric": {"type": "metrics/keypoint_error"}, "data": tested},
        "command": "keypoint-zoo name",
        "crop": "none",
        "selection": "last",
    }
    # a point that no trial tells of is as far off as the others are
    unseen = np.where(np.isfinite(distance).any(axis=0), np.nan, row["value"])
    row["extra"] |= dict(zip(names, np.nanmean(np.vstack((distance, unseen)), axis=0).tolist()))
    return row


def _parts(frames: int) -> Array:
    """Return the part (F,) of each labelled frame, as datasets/frames has them."""
    return np.arange(frames) * PARTS // frames


def default_options(
    data: str | Path, labels: str | Path | None, options: Sequence[str] = ()
) -> dict[str, Any]:
    """Return the options of ``named_frames`` that suit some labels; arguments as of `fit`."""
    # a run may be continued and reported on from any folder
    root, file = (str(Path(path).absolute()) if path else None for path in (data, labels))
    found = FrameStore(data, annotations=file)
    names = found.keypoint_names
    poses = np.stack([found.points(*at)[0] for at in locate_frames(found, found.labelled)])
    shared = {
        "num_landmarks": len(names),
        "keypoint_names": tuple(names),
        "flip_pairs": infer_flip_pairs(found.flip_pairs, poses),
        **{f"data.{part}.root": root for part in SETS},
        **{f"data.{part}.annotations": file for part in SETS},
        **parse_options(options),
    }
    if "rotation" not in shared and _turned(poses) < UPRIGHT:
        if len(poses) < ENOUGH:
            write_line(f"if up is always up in these pictures, add --cfg-options rotation={TURNED}")
        else:
            shared["rotation"] = TURNED
            write_line(
                f"up is up in the labelled frames, so pictures are turned by {TURNED} degrees at "
                "most; if the animal may point anywhere, add --cfg-options rotation=180"
            )
    return shared


def _turned(poses: Array) -> float:
    """Return by how many degrees poses (F, J, 2) are turned at most from their mean direction.

    180 if they have none, as with a single point.
    """
    points = poses[..., 0] + 1j * poses[..., 1]
    usual = points[int(np.argmax(np.isfinite(points).sum(axis=1)))]
    both = np.isfinite(points) & np.isfinite(usual)
    points, others = np.where(both, points, 0), np.where(both, usual, 0).conj()
    # the turn around the middle of both that fits best
    middle = points.sum(axis=1) * others.sum(axis=1) / both.sum(axis=1).clip(1)
    turns = (points * others).sum(axis=1) - middle
    turns = turns[np.abs(turns) > 1e-9]
    if not len(turns):
        return 180.0
    turns = turns / np.abs(turns)
    return float(np.degrees(np.abs(np.angle(turns / turns.mean()))).max())


def _points(models: Sequence[Path], data: FrameStore) -> Array:
    """Return the points (M, F, J, 2) that models find in the same frames, labelled or not."""
    frames = locate_frames(data, evenly_spaced(int(data.lengths.sum()), COMPARED))
    images = [data.image(*at) for at in frames]
    return np.stack([predict_keypoints(model, images)[0] for model in map(load, models)])


def _failed(points: Array) -> Array:
    """Return which trials (M,) have not learned, from the points (1 + M, F, J, 2) of all models.

    The first one is the model that has learned from all frames.
    """
    apart = np.linalg.norm(points[1:] - points[0], axis=-1).mean(axis=(1, 2))
    failed: Array = apart > FAILED * np.median(apart)
    return failed


def _learnable(points: Array) -> Array:
    """Return the labelled points (F, J, 2), NaN where the trial tested on them hardly learned any.

    Its part has more than half of all their labels; the final model has learned from all. A frame
    that shows no other points keeps them.
    """
    there = ~np.isnan(points[..., 0])
    part = _parts(len(points))
    counts = np.stack([there[part == k].sum(axis=0) for k in range(PARTS)])
    rare = 2 * counts[part] > there.sum(axis=0)
    others = (there & ~rare).any(axis=1, keepdims=True)
    return np.where((rare & others)[..., None], np.nan, points)


def train_jobs(todo: Sequence[tuple[dict[str, Any], Path]]) -> None:
    """Train configs in their folders on the labels, then also on guesses; or finish that."""
    for number, (cfg, folder) in enumerate(todo, 1):
        write_line(f"training {number} of {len(todo)}: {folder}")
        first = folder.with_name("first_" + re.sub(r"[^\w.-]", "_", folder.name))
        learned = first / "learned.csv"
        if not learned.is_file():
            train(cfg, first, resume="auto")
            _guess(cfg["data"]["train"], first, learned)
        again = {
            "data.train.annotations": str(learned.absolute()),
            "data.train.without": None,
            "losses.annotated.deviation": SHARP,
            "train.init": {"encoder": first.name},
            "train.iterations": math.ceil(AGAIN * cfg["train"]["iterations"]),
        }
        train_and_evaluate(load_config(cfg, again), folder, resume="auto")


def _guess(labelled: Mapping[str, Any], model: Path, out: Path) -> None:
    """Write the keypoints of a data set, their tracks, and what a model is sure of elsewhere."""
    dataset: Any = build(dict(labelled), "data.train", "datasets")
    rng = np.random.default_rng(0)
    known = {dataset.sample(i, rng)["name"] for i in range(len(dataset))}
    root, side, file = (labelled[key] for key in ("root", "image_size", "annotations"))
    data = FrameStore(root, side, annotations=file)
    points = {}
    for clip, t in locate_frames(data, data.labelled):
        if f"{data.name(clip)}/{data.frame_name(clip, t)}" in known:
            points[clip, t] = data.points(clip, t)[0].astype(np.float64)
    tracked = _tracked(data, points)
    frames = sorted(
        {*locate_frames(data, evenly_spaced(int(data.lengths.sum()), GUESSED)), *tracked}
    )
    detector = load(model, device=best_device())
    for at, xy, sure in zip(
        frames, *predict_keypoints(detector, [data.image(*at) for at in frames])
    ):
        xy = np.where(sure[:, None] >= SURE, xy, tracked.get(at, np.nan))
        if at not in points and np.isfinite(xy).any():
            points[at] = xy
    write_label_table(out, format_label_table(data, data.keypoint_names, points))


def _tracked(data: FrameStore, points: Mapping[Place, Array]) -> dict[Place, Array]:
    """Return the points (J, 2) of labelled frames in their neighbours, NaN where they are lost."""
    found: dict[Place, Array] = {}
    for ((clip, t), xy), step in product(points.items(), (1, -1)):
        near = [i for i in range(t, t + step * (TRACKED + 1), step) if 0 <= i < data.lengths[clip]]
        images = (data.image(clip, i) for i in near)
        found |= {
            (clip, i): moved for i, moved in zip(near[1:], track_forward_backward(images, xy))
        }
    return found


def _others(files: Sequence[Path]) -> dict[str, float | None]:
    """Return the errors of baselines and competitors, mean over the frames of several trials.

    Trials in which one cannot predict a keypoint, as no labelled frame shows it, are left out.
    """
    rows = [json.loads(file.read_text(encoding="utf-8"))[0] for file in files]
    found: dict[str, float | None] = {}
    for name in rows[0]["baselines"]:
        values = [(row["baselines"][name], row["n"]) for row in rows]
        known = [pair for pair in values if pair[0] is not None]
        found[name] = (
            sum(value * n for value, n in known) / sum(n for _, n in known) if known else None
        )
    return found


def _tried(folder: Path) -> tuple[Array, Array, Array, Array]:
    """Return a run's points in its ``data.test``, the labels, and the frames' sizes and names.

    Shapes: points, labels (F, J, 2) in [-1, 1], NaN where nothing is annotated; sizes (F, 2) in
        original pixels; names (F,).
    """
    model, cfg = load(folder, device=best_device()), load_config(folder / "config.json")
    tested = LazyDatasets(parse_section(cfg, "data"))("test")
    device, rng = next(model.parameters()).device, np.random.default_rng(0)
    items = [tested.sample(i, rng) for i in range(len(tested))]
    images = torch.from_numpy(np.stack([item["target"] for item in items])).to(device)
    with torch.no_grad():
        xy = model.predict(images.permute(0, 3, 1, 2) / 255).landmarks.xy.cpu().double().numpy()
    truth = np.stack([np.where(i["visible"][:, None] > 0, i["keypoints"], np.nan) for i in items])
    sizes, files = np.stack([i["size"] for i in items]), np.array([i["name"] for i in items])
    return xy, truth, sizes, files
