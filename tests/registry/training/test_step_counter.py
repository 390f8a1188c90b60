"""A step counter counts each call in training once, whether or not its subclass counts too."""

import pytest
import torch

from registry.training.step_counter import StepCounter


class Ramp(StepCounter):
    def forward(self, value):
        return self.done * value


class CountsInForward(StepCounter):
    def forward(self, value):
        self.done += self.training
        return (self.done - 1) * value


@pytest.mark.parametrize("cls", [Ramp, CountsInForward])
def test_each_call_in_training_counts_once_and_has_its_own_gradient(cls):
    counter = cls()
    count = counter.done
    values = torch.ones(3, requires_grad=True)
    sum(counter(value) for value in values).backward()
    assert values.grad.tolist() == [0, 1, 2]
    counter.eval()(values)
    assert counter.done is count  # the runner sets this tensor back between micro-batches
    assert counter.state_dict()["done"] == 3


def test_a_count_that_is_set_goes_on_from_there():
    counter = Ramp()
    counter(1)
    counter.done.fill_(100)
    assert [int(counter(1)) for _ in range(2)] == [100, 101]
