import pytest
import torch

from components.losses.prior_mean import PriorMean
from registry.contract import Batch, Landmarks, Outputs


@pytest.mark.parametrize("spread", [0.0, 0.3])
def test_on_average_it_is_the_squared_bias_however_much_the_landmarks_vary(spread):
    generator, loss = torch.Generator().manual_seed(0), PriorMean(weight=2.0)
    bias = torch.tensor([[0.3, 0.4], [0.0, 0.0]])  # 0.5 for one of two landmarks
    batches = bias + spread * torch.randn(500, 4, 2, 2, generator=generator)
    prior = Batch(poses=torch.zeros(4, 2, 2))
    values = [loss(Outputs(landmarks=Landmarks(xy=xy)), prior) for xy in batches]
    assert torch.stack(values).mean().item() == pytest.approx(2 * 0.25 / 2, abs=0.02)
