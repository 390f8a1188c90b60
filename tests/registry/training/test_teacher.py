"""A run with train.teacher, whose teacher knows where a disc is."""

import threading
from itertools import pairwise

import cv2
import numpy as np
import pytest
import torch
from torch import nn

import registry
import zoo
from components.base_pipeline import BasePipeline
from components.ops.soft_argmax import soft_argmax
from registry.contract import Landmarks, Outputs
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.io.locks import exclusive_lock
from registry.training.work_dir import take_turn
from tests.support.runs import FEW_LAYERS, write_config

pytestmark = pytest.mark.usefixtures("short_summaries")

SIDE = 32
TEACHER = """
image_size = 64
model = dict(type="pipelines/test/brightest")
losses = dict(position=dict(type="losses/test/position"))
data = dict(train=dict(type="datasets/frames", root="none", image_size=image_size, pair="same"))
train = dict(iterations=1, batch_size=2, lr=0.0, panels_every=0, measure_images=False)
"""
METHOD = f"""{FEW_LAYERS.replace("num_landmarks = 3", "num_landmarks = 1")}
model["encoder"]["width"] = 4
data = dict(train=dict(type="datasets/frames", root="clips", image_size=image_size))
train = dict(
    teacher="teacher", iterations=6, batch_size=2, lr=1e-2, panels_every=0, measure_images=False)
"""


class Brightest(BasePipeline):
    def __init__(self, *, fails: bool = False) -> None:
        super().__init__()
        self.sharpness = nn.Parameter(torch.tensor(30.0))
        self.fails = fails

    def find_landmarks(self, images):
        return Landmarks(xy=soft_argmax(self.sharpness * images.mean(dim=1, keepdim=True)))

    def forward(self, batch):
        return Outputs(landmarks=self.find_landmarks(batch.driving))

    def prepare(self, dataset, cache):
        if self.fails:
            raise ConfigError("the images show no object.")
        return dataset


class Position(nn.Module):
    reads = ("landmarks",)

    def forward(self, outputs, batch):
        return outputs.landmarks.xy.mean()


def draw_disc(x, y):
    return cv2.circle(np.full((SIDE, SIDE, 3), 40, np.uint8), (x, y), 3, (250, 250, 250), -1)


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(registry.PIPELINES.module_dict, "pipelines/test/brightest", Brightest)
    monkeypatch.setitem(registry.LOSSES.module_dict, "losses/test/position", Position)
    (tmp_path / "clips/a").mkdir(parents=True)
    for index, (x, y) in enumerate(np.random.default_rng(0).integers(6, 26, (12, 2)).tolist()):
        cv2.imwrite(f"clips/a/{index}.png", draw_disc(x, y))
    write_config(tmp_path, "teacher.py", TEACHER)
    write_config(tmp_path, "method.py", METHOD)
    return tmp_path


def stage_options(iterations):
    settings = {"iterations": iterations, "panels_every": 0, "batch_size": 4, "lr": 1e-2}
    return {f"origins.guided_start.train.{key}": value for key, value in settings.items()}


@pytest.mark.slow
def test_the_run_finds_what_only_its_teacher_could_show_it(folder):
    run = zoo.train("method.py", options=stage_options(80))
    centres = np.array([(8, 22), (23, 9), (11, 12), (21, 20)])
    images = torch.tensor(np.stack([draw_disc(*xy) for xy in centres.tolist()]))
    model = zoo.load(run)
    found = model.predict(images.movedim(-1, 1) / 255).landmarks.xy[:, 0].numpy()
    np.testing.assert_allclose((found + 1) / 2 * SIDE - 0.5, centres, atol=2)
    assert not hasattr(model, "teacher")


@pytest.mark.slow
def test_the_taught_encoder_rests_and_then_learns_slowly(folder, monkeypatch):
    steps = []

    def record(job, optimizer, iteration):
        set_lr(job, optimizer, iteration)

        if job.work_dir.name == "run":
            parts = job.module.pipeline.encoder, job.module.pipeline
            steps.append([torch.cat([w.detach().flatten() for w in p.parameters()]) for p in parts])

    set_lr = registry.training.job.Job.set_lr
    monkeypatch.setattr("registry.training.job.Job.set_lr", record)
    registry.train(registry.load_config("method.py", stage_options(2)), "run")
    moves = np.array(
        [
            [(new - old).abs().max() for old, new in zip(before, after)]
            for before, after in pairwise(steps)
        ]
    )
    # Adam's first step moves a weight by the learning rate.
    np.testing.assert_allclose(moves[:3, 0], [0, 0, 1e-3], rtol=0.01)
    np.testing.assert_allclose(moves[0, 1], 1e-2, rtol=0.01)
    taught = checkpoint.model_weights(checkpoint.load(folder / "guided_start/last.pth"))
    first = next(value for key, value in taught.items() if key.startswith("encoder."))
    assert set(first.flatten().tolist()) <= set(steps[0][0].tolist())


def test_a_teacher_that_fails_names_the_switch(folder):
    cfg = registry.load_config("method.py", {"origins.teacher.model.fails": True})
    with pytest.raises(ConfigError, match=r"(?s)no object.*train\.teacher=None"):
        registry.train(cfg, "run")


def test_a_command_waits_for_the_first_stage_of_another(tmp_path):
    events = []

    def second_command():
        with take_turn(tmp_path / ".stage.claim"):
            events.append("second")

    with exclusive_lock(tmp_path / ".stage.claim"):
        (thread := threading.Thread(target=second_command)).start()
        thread.join(0.2)
        events.append("first")
    thread.join()
    assert events == ["first", "second"]
