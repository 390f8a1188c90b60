"""The head on pretrained features: where it draws, and what a training computes for it."""

import numpy as np
import pytest
import torch
from torch import nn

from components.encoders.conv_head import ConvHead
from components.encoders.pretrained import Pretrained
from components.visualization.images import write_png
from registry import load_config
from registry.training.runner import train_and_evaluate
from tests.support.tiny.discovery import BACKBONE


def patches():
    backbone = nn.AvgPool2d(4)
    backbone.out_channels = 3
    return backbone


def test_the_drawing_moves_with_the_features():
    torch.manual_seed(0)
    head = ConvHead(backbone=patches(), out_channels=1, width=8, upsamplings=2).eval()
    image = torch.rand(1, 3, 96, 96)
    maps, moved = (head(each).maps for each in (image, image.roll(8, dims=-1)))
    assert maps.shape == (1, 1, 96, 96)
    torch.testing.assert_close(moved[..., 32:64], maps[..., 24:56])
    assert not torch.allclose(moved[..., 32:64], maps[..., 32:64])


def test_a_width_that_cannot_be_halved_is_refused():
    with pytest.raises(ValueError, match="width=2 cannot be halved 2 times"):
        ConvHead(backbone=patches(), out_channels=1, width=2, upsamplings=2)


@pytest.mark.slow
def test_a_frame_in_many_pairs_goes_through_the_backbone_once(tmp_path, monkeypatch):
    monkeypatch.setenv("KEYPOINT_ZOO_FEATURE_CACHE", str(tmp_path / "cache"))
    (clip := tmp_path / "clips/one").mkdir(parents=True)
    for number, image in enumerate(np.random.default_rng(0).integers(256, size=(6, 32, 32, 3))):
        write_png(clip / f"{number}.png", image.astype(np.uint8))
    counts, features = [], Pretrained._features
    monkeypatch.setattr(
        "registry.training.trial.preflight.dry_run", lambda *_: counts.clear() or []
    )
    monkeypatch.setattr(
        Pretrained, "_features", lambda self, x: counts.append(len(x)) or features(self, x)
    )
    options = {
        "image_size": 32,
        "model.encoder": {
            "_delete_": True,
            "type": "encoders/conv_head",
            "backbone": {"type": "encoders/pretrained", **BACKBONE},
            "out_channels": 16,
        },
        "model.fit_encoder": False,
        "model.appearance_encoder.features": 32,
        "model.feature_decoder": None,
        "model.compositor": None,
        "model.decoder.out_channels": 3,
        "data.transforms": [{"type": "transforms/both_ways"}],
        "data.train_size": None,
        "data.views": 4,
        "losses": {"pixel": {"type": "losses/pixel"}},
        "data.train.root": str(clip.parent),
        "train.iterations": 4,
        "train.panels_every": 0,
        "train.measure_images": False,
    }
    monkeypatch.chdir(tmp_path)
    train_and_evaluate(load_config("factorized_signers", options), tmp_path / "run")
    assert len(list((tmp_path / "cache").rglob("*.npy"))) == 6
    assert sum(counts) == 6  # counted from the end of the trial step
