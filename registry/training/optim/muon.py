"""Muon for convolution kernels, Adam for all other parameters."""

from collections import defaultdict
from typing import Any

import torch
from torch import Tensor

# Newton-Schulz iteration: a s + b s^3 + c s^5 drives the singular values s towards 1.
NS_COEFFICIENTS = (3.4445, -4.775, 2.0315)
NS_STEPS = (2, 3)  # five in a row would amplify the rounding errors of TF32 too much


class Muon(torch.optim.Adam):
    """Updates each convolution kernel with its orthogonalised momentum (Jordan et al., 2024).

    A kernel's gradient is dominated by a few directions. Setting all singular values to about 1
    lets the other directions learn equally fast. ``torch.optim.Muon`` accepts no kernels, and
    computes in bfloat16, which most CPUs only emulate. Nesterov momentum is used, with
    ``betas[0]`` as its coefficient.

    Args:
        params: parameters or groups of them; those with four axes are kernels.
        factor: multiplies ``lr`` for kernels.
        options: passed to Adam.
    """

    def __init__(self, params: Any, factor: float, **options: Any) -> None:
        super().__init__(params, **options)
        self.factor = factor

    @torch.no_grad()
    def step(self) -> None:  # type: ignore[override]
        """Update all parameters that have a gradient; the gradients of kernels are cleared."""
        skip = getattr(self, "found_inf", None)  # as in fused Adam
        for group in self.param_groups:
            # Batch the kernels by their number of output channels, since call overhead dominates.
            batches = defaultdict[tuple[int, int], list[Tensor]](list)
            for kernel in group["params"]:
                if kernel.ndim == 4 and kernel.grad is not None:
                    batches[len(kernel), kernel.get_device()].append(kernel)
            for kernels in batches.values():
                updates = [self._update(kernel, group) for kernel in kernels]
                directions = orthogonalize([update.flatten(1) for update in updates])
                for kernel, update, direction in zip(kernels, updates, directions):
                    if skip is not None:
                        direction = direction.masked_fill(skip > 0, 0)
                    step = direction.view_as(update).movedim(-1, 1)
                    kernel.sub_(step, alpha=self.factor * group["lr"])
        super().step()

    def _update(self, kernel: Tensor, group: dict[str, Any]) -> Tensor:
        """Return a kernel's Nesterov update, channels last (D, k, k, C), and clear its gradient."""
        assert kernel.grad is not None
        beta = group["betas"][0]
        decay = group["weight_decay"]
        grad = kernel.grad.add(kernel, alpha=decay) if decay else kernel.grad
        kernel.grad = None  # so that Adam skips it
        state = self.state[kernel]
        if not state:  # Adam's load_state_dict requires the key "step"
            state |= {"step": torch.tensor(0.0), "momentum": torch.zeros_like(kernel)}
        state["step"] += 1
        return grad.lerp(state["momentum"].lerp_(grad, 1 - beta), beta).movedim(1, -1)


def orthogonalize(matrices: list[Tensor]) -> list[Tensor]:
    """Return matrices with the same singular vectors, and values from about 0.7 to 1.2.

    All must have the same number of rows.
    """
    matrices = [x / (torch.linalg.vector_norm(x) + 1e-7) for x in matrices]
    for num_steps in NS_STEPS:
        factors = _newton_schulz_factor(torch.stack([x @ x.T for x in matrices]), num_steps)
        matrices = [factor @ x for factor, x in zip(factors, matrices)]
    return matrices


def _newton_schulz_factor(gram: Tensor, num_steps: int) -> Tensor:
    """Return F (B, M, M) such that ``F @ x`` is ``num_steps`` Newton-Schulz steps on x (B, M, N).

    ``gram`` is ``x @ x.mT``. For a kernel, N is about 9 M, so this takes half the time of
    multiplying x in each step.
    """
    a, b, c = NS_COEFFICIENTS
    factor = torch.baddbmm(gram, gram, gram, beta=b, alpha=c)
    factor.diagonal(dim1=1, dim2=2).add_(a)
    if num_steps == 1:
        return factor
    return _newton_schulz_factor(factor.bmm(gram).bmm(factor), num_steps - 1).bmm(factor)
