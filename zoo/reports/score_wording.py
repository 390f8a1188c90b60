"""Plain words for the scores of a metrics.json: their names, meanings, units and baselines."""

from collections.abc import Mapping, Sequence
from typing import Any

from zoo.formatting import format_number

Row = Mapping[str, Any]

NAMES = {  # of the metrics, within a sentence
    "inconsistency": "inconsistency between individuals",
    "containment": "share of the heatmaps on the subject",
    "embedding_distance": "error of identity",
    "equivariance_error": "equivariance error",
    "fvd": "Fréchet video distance",
    "useless_landmarks": "share of useless landmarks",
    "jitter": "jitter",
    "keypoint_distance": "keypoint error in redrawn frames",
    "keypoint_error": "mean keypoint error",
    "l1": "mean colour error",
    "lpips": "perceptual error",
    "mask_iou": "overlap of the masks",
    "motion_error": "error of the movement",
    "moving_region_error": "colour error in moving regions",
    "pck": "share of correct keypoints",
    "psnr": "peak signal-to-noise ratio",
    "regression_accuracy": "share of correct keypoints after regression",
    "regression_error": "keypoint error after regression",
    "ssim": "structural similarity",
    "state_error": "error of the forecast landmarks",
}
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
UNITS = {  # as stored -> after a number; any other needs no more words
    "% of image": "% of the image's side",
    "% of eye distance": "% of the distance between the eyes",
    "% of chance": "% of the error by chance",
    "% of copying": "% of the unchanged source picture's error",
    "% of landmarks": "%",
    "% of mass": "%",
    "of [0, 1]": "on a scale from 0 to 1",
    "px": "pixels",
    **dict.fromkeys(("FVD", "LPIPS", "SSIM", "squared distance"), ""),
}
UNIT_NOTES = {
    "% of image": "The image is what the model sees, which may be a crop around the subject. The "
    "side of an oblong one is the geometric mean of its width and height.",
}


def name_scores(rows: Sequence[Row]) -> list[str]:
    """Return what a sentence calls each score; the protocols tell those of one metric apart."""
    protocols = [row["protocol"].replace("_", " ") for row in rows]
    names = [NAMES.get(_get_metric(row)) for row in rows]
    return [
        name if name and names.count(name) == 1 else f"{name or 'score'} '{protocol}'"
        for name, protocol in zip(names, protocols)
    ]


def describe_meaning(row: Row) -> str:
    """Return a sentence on what the score in a row of metrics.json measures; it may be empty."""
    return MEANINGS.get(_get_metric(row)) or str(row.get("definition", ""))


def describe_unit(row: Row) -> str:
    """Return the words that follow a score's number; there may be none."""
    return UNITS.get(row["unit"], str(row["unit"] or ""))


def describe_value(row: Row, value: float) -> str:
    """Return a number with the unit of a row."""
    return f"{format_number(value)} {describe_unit(row)}".rstrip()


def describe_baseline(name: str) -> str:
    """Return a baseline's name, and what it does if that is known."""
    return name.replace("_", " ") + (f": {BASELINES[name]}" if name in BASELINES else "")


def _get_metric(row: Row) -> str:
    return str(row["metric"]).partition("-")[0]  # what follows names a variant: lpips-alex-v0.1
