"""Held-out frames are cut by a detector, and whole frames are taken if they are better."""

import cv2
import numpy as np
import pytest
import torch

from components.data.store.reader import FrameStore
from registry.contract import Batch, Landmarks, Outputs
from zoo.cli import main
from zoo.tracking.fewshot.detection.detector_training import DetectorTask
from zoo.tracking.fewshot.detection.frames import collect_frames, crops_around
from zoo.tracking.fewshot.detection.held_out import (
    DetectedCrops,
    crops_are_better,
    find_box,
    halves,
)
from zoo.tracking.fewshot.recipe import load_recipe
from zoo.tracking.parts.losses.local_distance import LocalDistance


def test_points_in_a_detected_crop_are_scored_in_the_labelled_one():
    crops = DetectedCrops(windows={(0, 0): ((30, 20, 40, 40), (10, 10, 80, 80))})
    corners = np.array([[-1.0, -1.0], [1.0, 1.0]])  # pixel edges (30, 20) and (70, 60)
    np.testing.assert_allclose(
        crops.restore((0, 0), corners), [[-0.5, -0.75], [0.5, 0.25]], atol=1e-6
    )
    assert crops.restore((0, 1), corners) is corners


def test_an_animal_is_missed_if_no_detection_is_centred_in_its_crop():
    boxes = np.array([[100.5, 100.5, 20], [10.5, 30.5, 10]])
    assert find_box(boxes, np.array([12, 28]), 20) == (6, 26, 10, 10)
    assert find_box(boxes, np.array([50, 50]), 20) is None
    assert find_box(boxes[:0], np.array([50, 50]), 20) is None


def test_no_frame_is_detected_by_a_detector_that_has_learned_it():
    assert halves("abcde") == [(list("ab"), list("cde")), (list("cde"), list("ab"))]
    assert halves("a") == []


@pytest.mark.exhaustive
@pytest.mark.parametrize("offset", [0, 30])
def test_whole_frames_win_if_the_detector_cuts_a_point_off(offset, tmp_path, capsys):
    (tmp_path / "rig").mkdir()
    rng, rows = np.random.default_rng(0), ["file,red_x,red_y,green_x,green_y"]
    for t in range(8):
        image, red = np.zeros((128, 128, 3), np.uint8), rng.integers(35, 60, 2)
        green = red + rng.integers(25, 35, 2)
        cv2.circle(image, red.tolist(), 5, (0, 0, 255), -1)
        cv2.circle(image, green.tolist(), 5, (0, 255, 0), -1)
        cv2.imwrite(str(tmp_path / f"rig/{t}.png"), image)
        rows.append(",".join(map(str, (f"{t}.png", *red, *green))))
    (tmp_path / "labels.csv").write_text("\n".join(rows))
    settings = ["autocrop=false", f"annotations={tmp_path / 'labels.csv'}"]
    words = [str(tmp_path / "rig"), "--out", str(tmp_path / "set"), "--workers", "0"]
    assert main(["prepare", "video", *words, "--set", *settings]) == 0
    store = FrameStore(tmp_path / "set")
    frames = collect_frames(store, 0)
    crops = {key: crops_around(frame.labels.xy) for key, frame in frames.items()}
    boxes = {key: crop + np.array([offset, offset, 0]) for key, crop in crops.items()}
    options = {"image_size": 32, "width": 4, "levels": 2, "num_landmarks": 2, "rotation": 15}
    recipe = load_recipe(None, options)
    task = DetectorTask(recipe, store, frames, tmp_path)
    assert crops_are_better(task, crops, boxes, 80) == (offset == 0)
    assert ("takes crops" if offset == 0 else "takes whole frames") in capsys.readouterr().err
    assert not (tmp_path / "crop_trial").exists()


def test_the_local_distance_ignores_far_peaks_and_missing_labels():
    prob = torch.zeros(1, 2, 20, 20)  # pixel i is at (2 i + 1) / 20 - 1
    prob[0, :, 10, 10], prob[0, :, 10, 11], prob[0, :, 2, 2] = 0.3, 0.1, 0.6
    xy = torch.tensor([[[0.075, 0.09], [np.nan, np.nan]]])
    outputs = Outputs(landmarks=Landmarks(xy=torch.zeros_like(xy), prob=prob))
    loss = LocalDistance(weight=10)(outputs, Batch(keypoints=xy, visible=torch.tensor([[1.0, 0]])))
    assert loss.item() == pytest.approx(10 * 0.04, abs=1e-3)  # the mean is at (0.075, 0.05)
