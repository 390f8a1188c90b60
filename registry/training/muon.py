"""Muon for convolution kernels, Adam for all other parameters."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor

# Newton-Schulz iteration: a s + b s^3 + c s^5 drives the singular values s towards 1.
NS_COEFFICIENTS = (3.4445, -4.775, 2.0315)
NS_STEPS = (2, 3)  # five in a row would amplify the rounding errors of TF32 too much


class Muon(torch.optim.Adam):
    """Moves each kernel along its momentum with all singular values set to about 1.

    A kernel's gradient is dominated by a few directions; this way the others learn as fast (Jordan
    et al., 2024). ``torch.optim.Muon`` takes no kernels and computes in bfloat16, which most CPUs
    emulate. The momentum is Nesterov's, with the first of ``betas``.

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
            beta = group["betas"][0]
            for kernel in group["params"]:
                if kernel.ndim != 4 or kernel.grad is None:
                    continue
                grad = kernel.grad.add(kernel, alpha=group["weight_decay"])
                kernel.grad = None  # so that Adam skips it
                state = self.state[kernel]
                if not state:  # Adam loads no state without a step
                    state |= {"step": torch.tensor(0.0), "momentum": torch.zeros_like(kernel)}
                state["step"] += 1
                update = grad.lerp(state["momentum"].lerp_(grad, 1 - beta), beta)
                update = update.movedim(1, -1)  # as it lies in memory, which spares two copies
                direction = orthogonalize(update.flatten(1)).view_as(update).movedim(-1, 1)
                if skip is not None:
                    direction = direction.masked_fill(skip > 0, 0)
                kernel.sub_(direction, alpha=self.factor * group["lr"])
        super().step()


def orthogonalize(matrix: Tensor) -> Tensor:
    """Return a matrix (M, N) with the same singular vectors, and values from about 0.7 to 1.2."""
    x: Tensor = matrix / (matrix.norm() + 1e-7)
    for num_steps in NS_STEPS:
        x = _newton_schulz_factor(x @ x.T, num_steps) @ x
    return x


def _newton_schulz_factor(gram: Tensor, num_steps: int) -> Tensor:
    """Return the matrix (M, M) by which these steps multiply x (M, N), given ``x @ x.T``.

    For a kernel, N is about 9 M, so this takes half the time of multiplying x in each step.
    """
    a, b, c = NS_COEFFICIENTS
    factor = torch.addmm(gram, gram, gram, beta=b, alpha=c)
    factor.diagonal().add_(a)
    if num_steps == 1:
        return factor
    return _newton_schulz_factor(factor @ gram @ factor, num_steps - 1) @ factor
