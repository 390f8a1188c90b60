"""detectors/heads, with a proposer that finds discs and an encoder that sees only colours."""

import cv2
import numpy as np
import pytest
import torch
from torch import nn

from registry.instances import Detections
from zoo.tracking.parts.detectors.heads import Heads

SIDE = 24
RED, GREEN = (255, 0, 0), (0, 255, 0)


class Discs(nn.Module):
    """Proposes whole discs of about its typical size, and errs towards that size."""

    input_side, fills = SIDE, ()

    def find_instances(self, frames, min_score, zoom):
        return [self.find(frame) for frame in frames]

    def find(self, frame):
        _, _, stats, centers = cv2.connectedComponentsWithStats(np.uint8(frame.max(axis=-1) > 127))
        sides = 2 * np.sqrt(stats[1:, cv2.CC_STAT_AREA] / np.pi)
        known = (sides > 0.6 * SIDE) & (sides < 1.6 * SIDE)
        return Detections(centers[1:], SIDE * (sides / SIDE) ** 0.7, np.full(len(sides), 0.9))[
            known
        ]


class Colours(nn.Module):
    out_channels = 8

    def forward(self, images):
        return nn.functional.pad(images, (0, 0, 0, 0, 0, 5))


def draw(discs, size=(360, 480)):
    image = np.zeros((*size, 3), np.uint8)
    for x, y, side, colour in discs:
        cv2.circle(image, (x, y), side // 2, colour, -1, cv2.LINE_AA)
    return image


@pytest.fixture
def finder():
    finder = Heads(proposer=Discs(), encoder=Colours(), margin=1.5, rank=1)
    finder.subspace[0, 0] = 1
    return finder


def test_heads_of_all_sizes_are_found_once_and_other_things_are_not(finder):
    heads = [(40, 50, 20, RED), (130, 200, 66, RED), (340, 180, 150, RED)]
    [found] = finder.find_instances([draw([*heads, (60, 310, 40, GREEN)])], 0.5)
    order = np.argsort(found.sides)
    assert found.centers[order] == pytest.approx(np.array([each[:2] for each in heads]), abs=1.5)
    assert found.sides[order] == pytest.approx([1.5 * each[2] for each in heads], rel=0.1)
    assert found.scores == pytest.approx(1)


@pytest.mark.parametrize("size", [(360, 480), (1, 1), (3, 900)])
def test_an_empty_frame_has_none(finder, size):
    assert len(finder.find_instances([draw([], size)], 0.5)[0]) == 0


def test_it_learns_what_the_backgrounds_lack():
    class Patches:
        def __len__(self):
            return 4

        def sample(self, index, rng):
            image = np.zeros((128, 128, 3), np.uint8)
            image[..., 2] = 200  # all patches share this blue
            cv2.circle(image, (16, 16), 12, (200, 0, 200), -1)
            return {"target": image, "boxes": np.array([[-0.74, -0.74, 0.375], [0, 0, 0]])}

    finder = Heads(proposer=Discs(), encoder=Colours(), rank=1)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("zoo.tracking.parts.detectors.heads.NUM_COMMON", 1)
        finder.learn_boxes(Patches())
    torch.testing.assert_close(finder.subspace.abs(), torch.eye(1, 8), atol=1e-4, rtol=0)
