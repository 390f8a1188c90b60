"""Muon against a singular value decomposition and torch's Adam; its runs resume exactly."""

import pytest
import torch

from registry.config.loader import load_config
from registry.errors import ConfigError
from registry.training.optim.muon import Muon, orthogonalize
from registry.training.runner import train
from tests.support.runs import write_config

pytestmark = pytest.mark.usefixtures("short_summaries")


def test_kernels_move_along_the_orthogonalised_momentum_and_the_rest_as_with_adam():
    torch.manual_seed(0)
    kernel = torch.zeros(4, 2, 3, 3).to(memory_format=torch.channels_last).requires_grad_()
    bias, twin = (torch.zeros(4, requires_grad=True) for _ in range(2))
    muon, adam = Muon([kernel, bias], factor=3, lr=0.1), torch.optim.Adam([twin], lr=0.1)
    first, second = torch.randn(2, 4, 18) * torch.tensor([[1.0], [3], [10], [30]])
    for grad in (first, second):
        before = kernel.detach().clone()
        kernel.grad, bias.grad, twin.grad = grad.view_as(kernel), grad[:, 0], grad[:, 0]
        muon.step()
        adam.step()
    assert bias.equal(twin)
    u, _, v = torch.linalg.svd(0.081 * first + 0.19 * second, full_matrices=False)
    values = u.T @ (before - kernel.detach()).flatten(1) @ v.T / 0.3
    torch.testing.assert_close(values, values.diag().diag(), atol=1e-4, rtol=0)
    assert values.diag().tolist() == pytest.approx([0.95] * 4, abs=0.3)


@pytest.mark.parametrize(("dtype", "tolerance"), [(torch.float32, 1e-4), (torch.float16, 0.1)])
@pytest.mark.parametrize("shape", [(16, 147), (48, 16)])
def test_five_quintic_steps_act_on_each_singular_value(shape, dtype, tolerance):
    """float16 rounds as TF32 does; most of these values are as small as its errors."""
    matrix = torch.randn(shape, generator=torch.Generator().manual_seed(0))
    u, _, v = torch.linalg.svd(matrix, full_matrices=False)
    values = torch.nn.functional.normalize(torch.logspace(0, -6, 16), dim=0)
    actual = orthogonalize([(u * values @ v).to(dtype)])[0].float()
    for _ in range(5):
        values = 3.4445 * values - 4.775 * values**3 + 2.0315 * values**5
    torch.testing.assert_close(actual, u * values @ v, atol=tolerance, rtol=0)


@pytest.mark.exhaustive
def test_a_run_resumes_to_the_last_bit_also_with_recomputation(tmp_path):
    def weights(name, **settings):
        options = {f"train.{k}": v for k, v in {"muon": 2.0, "lr_factors": (), **settings}.items()}
        cfg = load_config(write_config(tmp_path), options)
        return train(cfg, tmp_path / name, resume="auto").module.state_dict()

    weights("stopped", iterations=2)
    with pytest.raises(ConfigError, match=r"train\.muon"):
        weights("stopped", iterations=4, muon=None)
    resumed = weights("stopped", iterations=4, checkpointing=True)
    torch.testing.assert_close(resumed, weights("whole", iterations=4), atol=0, rtol=0)
