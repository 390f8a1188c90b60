"""Zhang et al. 2018 on maps that are not square, against sums over pixels.

The unit of the official code is sqrt(height * width) pixels, along both axes.
"""

import itertools
import math

import numpy as np
import pytest
import torch

from components.bottlenecks.channel_softmax import ChannelSoftmax
from components.losses.concentration import Concentration
from components.losses.separation import Separation
from components.rasterizers.shares import shares
from registry.contract import Batch, Outputs


@pytest.fixture(params=[(12, 18), (20, 8), (10, 10)], ids=str)
def case(request):
    """The size of random maps, their landmarks, and their means (B, K, 2) and spreads in pixels."""
    height, width = request.param
    logits = np.random.default_rng(0).normal(0, 4, (2, 4, height, width))
    mass = (np.exp(logits) / np.exp(logits).sum(axis=1, keepdims=True))[:, :3]
    pixels = np.stack(np.meshgrid(np.arange(width), np.arange(height))).reshape(2, -1)
    means, spreads = np.zeros((2, 3, 2)), np.zeros((2, 3))
    for index in np.ndindex(2, 3):
        weights = mass[index].ravel()
        means[index] = np.average(pixels, axis=1, weights=weights)
        spreads[index] = np.sqrt(np.cov(pixels, aweights=weights, ddof=0).diagonal()).mean()
    return height, width, ChannelSoftmax(num_landmarks=3)(torch.tensor(logits)), means, spreads


def test_covariances_are_round_in_pixels(case):
    height, width, landmarks, _, spreads = case
    to_pixels = np.diag([width / 2, height / 2])
    found = to_pixels @ landmarks.cov.numpy() @ to_pixels
    np.testing.assert_allclose(found, spreads[..., None, None] ** 2 * np.eye(2))


def test_concentration(case):
    height, width, landmarks, _, spreads = case
    expected = 100 * 2 * math.pi * math.e * (spreads**2).sum() / (height * width) / 2
    assert Concentration()(Outputs(landmarks=landmarks), Batch()).item() == pytest.approx(expected)


def test_separation(case):
    height, width, landmarks, means, _ = case
    bandwidth = 0.08 * math.sqrt(height * width)
    expected = sum(
        math.exp(-0.5 * (math.dist(p, q) / bandwidth) ** 2)
        for image in means
        for p, q in itertools.permutations(image, 2)
    )
    found = Separation(bandwidth=0.16)(Outputs(landmarks=landmarks), Batch())
    assert found.item() == pytest.approx(expected / 2)


def test_maps_of_the_decoder(case):
    height, width, landmarks, means, _ = case
    deviation = math.sqrt(height * width) / 8
    y, x = np.mgrid[:height, :width]
    distances = np.hypot(x - means[..., 0, None, None], y - means[..., 1, None, None])
    gaussians = 3 * np.exp(-0.5 * (distances / deviation) ** 2)
    found = shares(landmarks.xy, 0.25**2, 3.0, height, width)
    np.testing.assert_allclose(found[:, :3], gaussians / (1 + gaussians.sum(axis=1, keepdims=True)))
