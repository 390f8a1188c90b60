"""BKinD's reconstruction loss with a mask that is not constant."""

import cv2
import numpy as np
import pytest
import torch

from components.losses.balanced_features import BalancedFeatures
from registry.contract import Batch, Outputs


@pytest.mark.parametrize("size", [(32, 32), (36, 52)])
def test_the_mask_is_shrunk_bilinearly(size):
    """OpenCV's linear resize is that of the official code: half-pixel centres, no antialiasing."""
    generator = torch.Generator().manual_seed(0)
    render, target = torch.rand(2, 2, 3, *size, generator=generator)
    mask = torch.rand(2, 1, *size, generator=generator) ** 4
    loss = BalancedFeatures(weights="random", width=4, layer_scales=(1.0,) * 6)
    expected = 0.0
    for a, b in zip(loss.vgg.features(render), loss.vgg.features(target), strict=True):
        small = np.stack([cv2.resize(m.numpy(), (a.shape[3], a.shape[2])) for m in mask[:, 0]])
        error = (small[:, None] * (a - b).numpy() ** 2).mean()
        expected += error / (0.99 + 0.01 * error)
    found = loss(Outputs(render=render), Batch(target=target, weight=mask))
    assert found.item() == pytest.approx(expected, rel=1e-5)
