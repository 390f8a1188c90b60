"""A score of the HTML report in plain words: what it measures, and what it is compared with."""

from __future__ import annotations

import html
from collections.abc import Mapping
from typing import Any

from zoo.formatting import format_number
from zoo.reports.html_pages import html_table

MEANINGS = {  # of the metrics; any other is described by the definition in its row
    "inconsistency": "How much a landmark's offset from the labelled keypoints varies between "
    "individuals.",
    "containment": "How much of each landmark's heatmap lies on the subject.",
    "embedding_distance": "How far a redrawn frame is from the true one, for a network that "
    "recognises individuals.",
    "equivariance_error": "How badly the landmarks follow when the image is rotated, scaled or "
    "shifted.",
    "fvd": "How unlike true videos the predicted ones are, for a network that recognises actions.",
    "useless_landmarks": "The share of useless landmarks: those that hardly move, lie on "
    "another one, or lie on the background.",
    "jitter": "How much the landmarks shake from frame to frame. Those that never move do not "
    "shake, so a baseline may win here.",
    "keypoint_distance": "The distance between the keypoints that another model finds in a redrawn "
    "frame and in the true one.",
    "keypoint_error": "The mean distance of the model's own points from the labelled keypoints, "
    "compared directly.",
    "l1": "The mean difference between the colours of a drawn frame and of the true one.",
    "lpips": "How different a drawn frame and the true one look to a network.",
    "mask_iou": "The overlap of the model's mask with the true one.",
    "motion_error": "How far the movement of the points is from that of the labelled keypoints.",
    "moving_region_error": "The error of a redrawn frame in the places where something has moved.",
    "pck": "The share of the labelled keypoints that are found near enough.",
    "psnr": "How close the colours of a drawn frame are to those of the true one.",
    "regression_accuracy": "The share of the labelled keypoints that are found near enough, after "
    "a linear map from the landmarks to them was fitted on other frames.",
    "regression_error": "The mean distance from the labelled keypoints, after a linear map from "
    "the landmarks to them was fitted on other frames.",
    "ssim": "How alike a drawn frame and the true one are in their local structure.",
    "state_error": "The mean distance of the forecast landmarks from the true ones.",
}
BASELINES = {
    "constant_velocity": "each point keeps its last speed",
    "copy_last": "the last given frame, repeated",
    "copy_source": "the source picture, unchanged",
    "mean_mask": "always the mean mask",
    "nearest_frame": "the labels of the most similar frame",
    "predict_mean": "always the mean pose",
    "ridge_blob": "a linear fit to the outline of what moves",
    "ridge_pixels": "a linear fit to the pixels",
    "start": "this model before its training",
    "still_landmarks": "landmarks that ignore the image",
    "tracking": "the nearest labels, moved by optical flow",
    "uniform_map": "heatmaps that are the same everywhere",
    "untrained": "this network with random weights",
    "wrong_condition": "a forecast for another class",
}
DIRECTIONS = {True: "Higher is better.", False: "Lower is better.", None: ""}


def describe_score(row: Mapping[str, Any]) -> str:
    """Return the HTML of a row of metrics.json or evaluation.json, with its baselines below it."""
    metric = row["metric"].partition("-")[0]  # what follows names a variant: lpips-alex-v0.1
    meaning = MEANINGS.get(metric, row.get("definition", ""))
    sentences = [meaning, DIRECTIONS[row["higher_is_better"]]]
    if (interval := row.get("interval")) and None not in interval:
        low, high = map(format_number, interval)
        sentences.append(f"The 95 % interval of this model's score is {low} to {high}.")
    table = [["method", row["unit"] or "score"], ["this model", format_number(row["value"])]]
    for name, value in row["baselines"].items():
        if value is not None:
            label = name.replace("_", " ") + (f": {BASELINES[name]}" if name in BASELINES else "")
            table.append([label, format_number(value)])
    text = html.escape(" ".join(filter(None, sentences)))
    return f"<h3>{html.escape(row['protocol'])}</h3><p>{text}</p>{html_table(table)}"
