"""Drawn animals, and a model with a detector that reads their colours and so makes no errors."""

import cv2
import numpy as np
import torch
from torch import nn
from torch.nn import functional as F

from registry.build import build
from registry.contract import Encoding
from zoo.catalog.entry import Entry
from zoo.models.model import Model
from zoo.models.preprocess import Preprocess
from zoo.tracking.parts.detectors.centernet import CenterNet
from zoo.tracking.parts.pipelines.ensemble import Ensemble

SIDE, NUM_FRAMES = 48.0, 24


def average(maps, window):
    """Return the means of squares, as ``avg_pool2d`` does with a stride of 1, but much faster."""
    height, width = maps.shape[-2:]
    padded = F.pad(maps, (window // 2,) * 4)
    rows = sum(padded[..., top : top + height, :] for top in range(window))
    return sum(rows[..., left : left + width] for left in range(window)) / window**2


class Colours(nn.Module):
    """Logits that rise with the share of a colour in the neighbourhood."""

    fills = ("maps",)

    def __init__(self, channels, window, gain, offset=0.0):
        super().__init__()
        self.channels, self.window, self.offset = channels, window, offset
        self.gain = nn.Parameter(torch.tensor(gain))

    def forward(self, images):
        pure = 2 * images[:, self.channels] - images.sum(dim=1, keepdim=True)
        for _ in range(2):
            pure = average(pure.clamp_min(0), self.window)
        return Encoding(maps=self.gain[:, None, None] * F.avg_pool2d(pure, 2) + self.offset)


def make_model(single=False, min_mean_score=0.0):
    encoder = Colours([1, 1], 7, [14.0, 0.0], offset=-1.0)
    detector = CenterNet(encoder=encoder, input_side=36, crop_sides=(SIDE,) * 3, single=single)
    pipeline = Ensemble(
        encoder=Colours([0, 2], 3, [30.0, 30.0]),
        bottleneck=build({"type": "bottlenecks/peak"}, "bottleneck", "bottlenecks"),
        min_mean_score=min_mean_score,
        instance_detector=detector,
    )
    entry = Entry("colours", "", "", "", "", "folder", provider="a test")
    keypoints = {"count": 2, "names": ["head", "tail"], "edges": []}
    return Model.from_pipeline(
        pipeline.eval(), entry=entry, keypoints=keypoints, preprocess=Preprocess(48)
    )


def draw(poses, size=(250, 140), zoom=1):
    """Animals with a red head, a green body and a blue tail."""
    image = np.zeros((zoom * size[1], zoom * size[0], 3), np.uint8)
    for head, tail in zoom * np.array(poses, int).reshape(-1, 2, 2):
        cv2.circle(image, (head + tail) // 2, 7 * zoom, (0, 255, 0), -1)
        cv2.circle(image, head, 3 * zoom, (255, 0, 0), -1)
        cv2.circle(image, tail, 3 * zoom, (0, 0, 255), -1)
    return image


def truth():
    """(T, 2, 2, 2): two pass each other; the second hides for three frames, and both in one."""
    x = 40 + 7 * np.arange(NUM_FRAMES)
    first = np.stack(([x + 14, 0 * x + 40], [x - 14, 0 * x + 40])).transpose(2, 0, 1)
    poses = np.stack((first, (250, 135) - first), axis=1).astype(float)
    poses[5:8, 1] = poses[15] = np.nan
    return poses
