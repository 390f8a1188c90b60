"""Instance norm, compared with plain torch."""

import torch
from torch import nn
from torch.nn import functional as F

from components.layers.instance_norm import InstanceNorm
from tests.support.cases import for_each


@for_each("affine", [False, True])
@for_each("layout", [torch.contiguous_format, torch.channels_last])
@for_each("images", [1, 3])
@for_each(
    ("dtype", "tolerance"), [(torch.float64, 1e-12), (torch.float32, 1e-5), (torch.bfloat16, 1e-2)]
)
def test_instance_norm_is_group_norm_with_a_group_for_each_channel(
    dtype, tolerance, images, layout, affine
):
    torch.manual_seed(0)
    norm = InstanceNorm(5, affine=affine).to(torch.promote_types(dtype, torch.float32))
    for value in norm.parameters():
        nn.init.normal_(value)
    x, grad = torch.randn(2, images, 5, 12, 9).to(dtype)
    x, grad = (each.contiguous(memory_format=layout) for each in (x + 10, grad))
    inputs = [x.requires_grad_(), *norm.parameters()]
    actual, exact = norm(x), F.group_norm(x.double(), 5, *(p.double() for p in inputs[1:]))
    assert actual.dtype == dtype
    assert actual.is_contiguous(memory_format=layout)
    ours = actual, *torch.autograd.grad(actual, inputs, grad)
    theirs = exact, *torch.autograd.grad(exact, inputs, grad.double())
    for one, other in zip(ours, theirs, strict=True):
        assert (one - other).abs().max() < tolerance * other.abs().max()


def test_instance_norm_has_gradients_of_gradients():
    norm = InstanceNorm(2, affine=True).double()
    x = torch.randn(2, 2, 3, 3, dtype=torch.float64, requires_grad=True)
    assert torch.autograd.gradgradcheck(lambda x, *_: norm(x), (x, norm.weight, norm.bias))
