"""Self-training in pipelines/frozen_features: the labels of a teacher that looks at dots."""

import cv2
import numpy as np
import pytest
import torch

from components.datasets.frames import Frames
from components.datasets.standin import StandIn
from registry.build import build
from registry.contract import Landmarks, Outputs
from tests.support.tiny.component_arguments import FUSION
from zoo.tracking.parts.datasets.self_training import SelfTraining

DOTS = ((20, 24), (44, 28), (30, 44))  # two red ones, left and right, and a green one
WARP = {"type": "warps/similarity", "rotation": 20.0, "scale": 0.1, "shift": 0.05}


def centre(weights):
    y, x = torch.meshgrid(*[(torch.arange(64) + 0.5) / 32 - 1] * 2, indexing="ij")
    return torch.stack([(weights * x).sum(), (weights * y).sum()]) / weights.sum()


def find_dots(image):
    is_left = (torch.arange(64) + 0.5) / 32 - 1 < centre(image[0])[0]
    return torch.stack([centre(image[0] * is_left), centre(image[0] * ~is_left), centre(image[1])])


class Teacher(torch.nn.Module):
    """Finds the red dots; it guesses the green one anew in each view if it is unsure."""

    def __init__(self, is_sure):
        super().__init__()
        self.is_sure = is_sure

    def predict(self, images):
        xy = torch.stack([find_dots(image) for image in images])
        if not self.is_sure:
            xy[:, 2, 1] += 0.2 * torch.arange(len(xy))
        return Outputs(landmarks=Landmarks(xy=xy))


@pytest.mark.parametrize("is_sure", [True, False])
def test_each_view_gets_the_points_on_which_all_agree(tmp_path, is_sure):
    image = np.zeros((64, 64, 3), np.uint8)
    for dot, colour in zip(DOTS, ((0, 0, 255), (0, 0, 255), (0, 255, 0))):
        cv2.circle(image, dot, 3, colour, -1)
    for name in "abc":
        cv2.imwrite(str(tmp_path / f"{name}.png"), image)
    labelled = StandIn(image_size=64, num_keypoints=3, flip_pairs=((0, 1),), length=2)
    unlabelled = Frames(root=str(tmp_path), image_size=64, pair="same")
    node = {
        "type": "pipelines/frozen_features",
        "encoder": {"type": "encoders/fusion", **FUSION, "attention_layers": 1},
        "bottleneck": {"type": "bottlenecks/peak"},
        "num_views": 1,
        "teacher_warp": WARP,
        "num_unlabelled": 2,
    }
    pipeline = build(node, "model")
    pipeline.teacher = Teacher(is_sure)
    views = pipeline.prepare(SelfTraining(labelled=labelled, unlabelled=unlabelled), None)
    assert len(views) == len(labelled) + 2 * 4
    for view in views.items[len(labelled) :]:
        shown = view["target"].float().repeat_interleave(2, 0).repeat_interleave(2, 1)
        assert view["visible"].tolist() == [1, 1, is_sure]
        count = 2 + is_sure
        expected = find_dots(shown.movedim(-1, 0))[:count]
        torch.testing.assert_close(view["keypoints"][:count], expected, atol=0.01, rtol=0)
    assert len({tuple(view["keypoints"][0].tolist()) for view in views.items[-4:]}) == 4
