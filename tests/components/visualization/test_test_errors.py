"""The image of scored keypoints: which frames, and where the marks are."""

from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch

from components.datasets.frames import Frames
from components.datasets.puppets import Puppets
from components.visualization.landmarks import make_palette
from components.visualization.predictions import draw_test_errors, forecast_frames
from registry import build
from registry.contract import Batch, Landmarks, Outputs


def test_rings_and_dots_in_the_best_to_the_worst_frames():
    """Frame i is off by i sixteenths of the image, to the right; it is enlarged to 256 pixels."""
    frames = 20
    offsets = torch.arange(frames)[
        torch.randperm(frames, generator=torch.Generator().manual_seed(0))
    ]
    truth = torch.tensor([[-0.75, 0.0]]).repeat(frames, 1, 1)
    found = truth + torch.stack((offsets / 16, offsets * 0), dim=-1)[:, None]
    truth[3] = float("nan")  # not annotated: not shown
    metric = build({"type": "metrics/keypoint_error"}, "m", "metrics")
    names = tuple(f"a/{i}" for i in range(frames))
    batch = Batch(driving=torch.zeros(frames, 3, 8, 8), keypoints=truth, name=names)
    metric.update(Outputs(landmarks=Landmarks(xy=found)), batch)
    dataset = Puppets(split="test", clips=1, frames_per_clip=frames)
    job = SimpleNamespace(
        report=SimpleNamespace(metrics={"m": metric}), datasets=lambda name: dataset, cfg={}
    )
    image = draw_test_errors(job)
    assert image.shape == (3 * 256, 4 * 256, 3)
    shown = sorted(set(range(frames)) - {int(offsets[3])})
    expected = [shown[:4], shown[7:11], shown[-4:]]
    (colour,) = make_palette(1)
    for row, own in enumerate(expected):
        for column, offset in enumerate(own):
            x = 32 + 8 * offset  # of the dot; the ring is 5 pixels around 32
            cell = image[256 * row : 256 * (row + 1), 256 * column : 256 * (column + 1)]
            np.testing.assert_array_equal(cell[128, x], colour)
            np.testing.assert_allclose(cell[128, 32 - 5].astype(int), colour, atol=40)  # smoothed


def test_without_keypoints_there_is_no_picture():
    job = SimpleNamespace(
        report=SimpleNamespace(metrics={"l1": build({"type": "metrics/l1"}, "m", "metrics")})
    )
    job.datasets = lambda name: None
    assert draw_test_errors(job) is None


@pytest.mark.parametrize(("width", "height"), [(96, 32), (32, 96)])
def test_marks_lie_on_undistorted_frames(tmp_path, width, height):
    frame = np.zeros((height, width, 3), np.uint8)
    frame[: height // 4, : width // 4] = 255
    cv2.imwrite(str(tmp_path / "0.png"), frame)
    dataset = Frames(root=str(tmp_path), image_size=32, pair="same")
    xy = torch.tensor([[[0.5, 0.5]]])
    metric = build({"type": "metrics/keypoint_error"}, "m", "metrics")
    batch = Batch(driving=torch.zeros(1, 3, 8, 8), keypoints=xy, name=("a/0",))
    metric.update(Outputs(landmarks=Landmarks(xy=xy)), batch)
    job = SimpleNamespace(
        report=SimpleNamespace(metrics={"m": metric}), datasets=lambda name: dataset, cfg={}
    )
    best = np.split(draw_test_errors(job), 3)[0]
    assert best.shape == (8 * height, 8 * width, 3)
    assert (best == 255).all(axis=-1).sum() == 2 * height * 2 * width
    np.testing.assert_array_equal(best[6 * height, 6 * width], make_palette(1)[0])


def test_forecasts_keep_the_aspect_ratio():
    frames = forecast_frames(torch.zeros(2, 3, 32, 32), torch.zeros(1, 3, 32, 32), aspect=3)
    assert [frame.shape for frame in frames] == [(160 + 6, 2 * (480 + 6), 3)] * 2


def test_a_label_far_outside_is_a_line_that_leaves_the_image():
    metric = build({"type": "metrics/keypoint_error"}, "m", "metrics")
    truth = torch.tensor([[[1e12, 0.0]]])
    batch = Batch(driving=torch.zeros(1, 3, 8, 8), keypoints=truth, name=("a/0",))
    metric.update(Outputs(landmarks=Landmarks(xy=torch.zeros(1, 1, 2))), batch)
    dataset = Puppets(split="test", clips=1, frames_per_clip=2)
    job = SimpleNamespace(
        report=SimpleNamespace(metrics={"m": metric}), datasets=lambda name: dataset, cfg={}
    )
    (colour,) = make_palette(1)
    np.testing.assert_allclose(draw_test_errors(job)[128, 250].astype(int), colour, atol=40)
