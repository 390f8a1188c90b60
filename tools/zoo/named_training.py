"""Make a named-point entry with ``fit``, and score its small model on frames that it never saw."""

from __future__ import annotations

import json
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np

import zoo
from components.data.store.reader import FrameStore
from registry import load_config
from registry.evaluation.evaluator import evaluate, write_metrics
from registry.training.work_dir import load_pipeline
from zoo.cli import main as keypoint_zoo
from zoo.evaluation.instance_scores import score_instances
from zoo.fewshot.detection.crops import InstanceCrops
from zoo.fewshot.detection.frames import collect_frames, crops_around

NOTES_FILE = "notes.md"  # in the run: what its card says beyond the entry's own notes


def fit_entry(recording: str, options: Mapping[str, Any], name: str) -> Path:
    """Return a run with the model of ``fit`` that has no backbone, and with its scores."""
    data, fitted, run = Path("data", recording), Path("runs", f"{name}_fit"), Path("runs", name)
    for split in ("train", "test"):
        arguments = [str(data / split), "--out", str(data / f"{split}_set"), "--workers", "0"]
        settings = ["autocrop=false", f"annotations={data / split}.csv"]
        if status := keypoint_zoo(["prepare", "video", *arguments, "--set", *settings]):
            raise SystemExit(status)
    result = zoo.fit(data / "train_set", fitted, options=options)
    small = fitted / "small" if "small" in result.method_errors else fitted
    run.mkdir(exist_ok=True)
    for file in ("last.pth", "usual.json"):
        shutil.copyfile(small / file, run / file)
    cfg, model = load_config(small / "config.json"), zoo.load(small)
    train = {**cfg["data"]["train"], "annotations": None}
    train["root"] = str(fitted / "trials/crops" if result.has_detector else data / "train_set")
    test = data / "test_set"
    if result.has_detector:
        test = _crop_to_labels(test, data / "test_crops", model, cfg["image_size"])
        (run / NOTES_FILE).write_text(_describe_detection(model, data), encoding="utf-8")
    cfg["data"] |= {"train": train, "fit": train, "test": {**train, "root": str(test)}}
    (run / "config.json").write_text(json.dumps(cfg, indent=2) + "\n", encoding="utf-8")
    rows = evaluate(load_pipeline(cfg, run / "last.pth"), cfg, selection="last")
    write_metrics(rows, run / "metrics.json")
    return run


def _crop_to_labels(root: Path, out: Path, model: zoo.Model, size: int) -> Path:
    store = FrameStore(root)
    frames = collect_frames(store, 0)
    sides = model.instance_detector.crop_sides
    crops = {key: crops_around(frame.labels.xy) for key, frame in frames.items()}
    for each in crops.values():
        each[:, 2] = each[:, 2].clip(sides[0], sides[2])
    InstanceCrops(store, frames, crops, model.instance_detector).write(out, size)
    return out


def _describe_detection(model: zoo.Model, data: Path) -> str:
    [folder] = (data / "test").iterdir()
    rows = score_instances(zoo.predict(model, folder), data / "test.csv", identities=False)
    scores = {row["metric"]: row["value"] for row in rows}
    assert np.isfinite(scores["error"])
    return (
        "The steps under Training are those of the last stage of `fit`, whose pseudo-labels came "
        "in part from DINOv2-small (Apache-2.0). "
        "The table under Results scores the keypoints in crops around the labels. In the whole "
        f"test frames, with its own detector, it has a recall of {scores['recall']:.3g} and a "
        f"precision of {scores['precision']:.3g}, an OKS mAP of {scores['mAP']:.3g}, and an error "
        f"of {scores['error']:.2g} pixels (`keypoint-zoo evaluate TABLE --labels FILE`)."
    )
