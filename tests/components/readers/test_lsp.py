"""Leeds Sports Pose: its splits, its padded photographs, and its score."""

import numpy as np
import pytest
import scipy.io
import torch

from components.datasets.frames import Frames
from components.metrics.pck import PCK
from components.readers.lsp import LSP
from registry.contract import Batch, Landmarks, Outputs


def test_the_first_thousand_are_for_training(release):
    clips = list(LSP(raw=str(release("lsp"))).clips())
    assert [clip.split for clip in clips] == ["train"] * 1000 + ["test"] * 1000
    assert clips[1000].name == "im1001"


@pytest.mark.slow
def test_points_lie_on_their_pixels_in_the_padded_photograph(prepared):
    frames = Frames(root=str(prepared("lsp")), image_size=256, split="test", pair="same")
    sample = frames.sample(0, np.random.default_rng(0))
    y, x = np.nonzero(sample["target"].mean(axis=2) > 128)
    dot = (2 * np.array([x.mean(), y.mean()]) + 1) / 256 - 1
    np.testing.assert_allclose(sample["keypoints"][-1], dot, atol=0.005)
    assert np.ptp(x) == pytest.approx(np.ptp(y), abs=1)  # not stretched
    assert sample["visible"].all()  # hidden joints are scored too


def test_another_set_is_refused(tmp_path):
    scipy.io.savemat(tmp_path / "joints.mat", {"joints": np.zeros((14, 3, 10))})
    with pytest.raises(ValueError, match="the extended one is another set"):
        LSP(raw=str(tmp_path))


def test_pck_counts_joints_within_a_fifth_of_the_torso():
    true = torch.zeros(2, 14, 2)
    true[:, 9] = torch.tensor([[0.3, 0.4], [0.6, 0.8]])  # torsos of 0.5 and 1
    found = true.clone()
    found[:, :3, 0] += torch.tensor([0.09, 0.11, 0.21])  # two misses, then one
    metric = PCK()
    batch = Batch(keypoints=true, name=("a/0", "b/0"))
    metric.update(Outputs(landmarks=Landmarks(xy=found)), batch)
    assert metric.compute()["value"] == pytest.approx(100 * 25 / 28)
    assert metric.higher_is_better
