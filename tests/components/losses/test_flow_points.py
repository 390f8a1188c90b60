"""The flow loss in methods that were not written for it."""

import cv2
import numpy as np
import pytest
import torch

from components.losses.flow_points import FlowPoints
from registry import ConfigError, load_config
from registry.contract import Batch, Landmarks, Outputs
from registry.data.loader import collate, training_items
from tests.support.runs import start_job
from tests.support.tiny import discovery

LOSS = {"losses.flow": dict(type="losses/flow_points", squared=False)}


def texture(seed, side=128):
    noise = np.random.default_rng(seed).random((side // 8, side // 8, 3), np.float32)
    return torch.from_numpy(cv2.resize(noise, (side, side))).permute(2, 0, 1)[None]


def cost(source, movement):
    points = torch.rand(1, 20, 2, generator=torch.Generator().manual_seed(0)) - 0.5
    moved = Landmarks(xy=points + torch.tensor(movement))
    outputs = Outputs(landmarks=Landmarks(xy=points), source_landmarks=moved)
    return float(FlowPoints(squared=False)(outputs, Batch(driving=texture(0), source=source)))


def test_it_estimates_the_flow_that_the_batch_lacks():
    shifted = texture(0).roll((3, -4), dims=(2, 3))
    assert cost(shifted, (-4 / 64, 3 / 64)) < 0.005
    assert cost(shifted, (0, 0)) == pytest.approx(5 / 64, abs=0.003)


def test_most_landmarks_do_not_count_across_a_cut():
    assert cost(texture(0), (1, 0)) == pytest.approx(1, abs=0.01)
    assert cost(texture(1), (1, 0)) < 0.5


@pytest.mark.slow
@pytest.mark.parametrize("method", ["factorized", "imm", "thewlis"])
def test_one_option_adds_it_to_a_method(method, tmp_path):
    options = LOSS | {"train.panels_every": 0, "evaluate": {"_delete_": True}}
    job = start_job(load_config(f"{method}_puppets", options), tmp_path)
    items = training_items(job.datasets, 0)
    job.module(**collate([items[0], items[1]]))["loss_flow"].backward()
    assert any(
        p.grad is not None and p.grad.any() for p in job.module.pipeline.encoder.parameters()
    )


def test_it_refuses_single_images(tmp_path):
    photographs = discovery.write_photographs(tmp_path / "photographs", range(8))
    cfg = load_config("discovery_frames", discovery.options(photographs) | LOSS)
    with pytest.raises(ConfigError, match=r"losses.flow needs two frames.*data.train.pair=clip"):
        start_job(cfg, tmp_path / "run")
