"""Trying, scoring and counting leave a user's own state as the user's code has made it."""

from functools import cache

import pytest
import torch
from torch import nn

import registry
from components.base_pipeline import BasePipeline
from registry.composition.pipeline_checks import describe_model
from registry.contract import Batch, Encoding, Landmarks, Outputs
from registry.training.step_counter import StepCounter


@pytest.mark.slow
def test_trying_a_part_does_not_spoil_a_network_that_it_shares(monkeypatch):
    shared = cache(lambda: nn.Conv2d(3, 16, 3, stride=2, padding=1))

    class Sharing(nn.Module):
        def __init__(self):
            super().__init__()
            self.conv = shared()

        def forward(self, image):
            return Encoding(maps=self.conv(image))

    monkeypatch.setitem(registry.ENCODERS.module_dict, "encoders/acme/sharing", Sharing)
    registry.load_config("thewlis_puppets", {"model.encoder": {"type": "encoders/acme/sharing"}})
    assert shared.cache_info().currsize == 1
    assert shared().weight.std() > 0.05


def test_a_counter_whose_own_counting_is_off_is_counted():
    class Optional(StepCounter):
        def forward(self, counts=False):
            if counts:
                self.done += 1
            return int(self.done)

    counter = Optional()
    assert [counter() for _ in range(3)] == [0, 1, 2]


class Noisy(BasePipeline):
    def find_landmarks(self, images):
        return Landmarks(xy=torch.zeros(len(images), 1, 2))

    def forward(self, batch):
        return Outputs(render=torch.rand_like(batch.driving))

    def forecast(self, frames, steps):
        return frames[:, :steps]


def test_a_generator_is_scored_on_new_noise_in_each_batch():
    batch = Batch(source=torch.zeros(1, 3, 4, 4), driving=torch.zeros(1, 3, 4, 4))
    assert not Noisy().infer(batch).render.equal(Noisy().infer(batch).render)


def test_states_that_forward_has_seen_are_not_scored_unsaid():
    cfg = {"model": {}, "evaluate": {"metrics": {"state": {"type": "metrics/state_error"}}}}
    notes = describe_model(Noisy(), cfg, torch.zeros(1, 3, 4, 4))
    assert notes[0].startswith("evaluate.metrics.state scores the states of forward")
