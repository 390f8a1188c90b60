"""Turn the heatmap mass around a keypoint into the probability that the keypoint is right."""

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import axis

TOLERANCE = 0.1  # a keypoint within this distance is right: 5 % of the side, which is 2 long
WINDOW_SOFTNESS = 0.015
UNCALIBRATED = (1.0, 0.0, 0.0)  # coefficients that return the mass itself
# Ten frames cannot determine three coefficients, so these pull them towards typical values.
TYPICAL = (1.0, 0.3, 0.0)
PRIOR_PRECISION = (4.0, 8.0, 0.5)


def mass_around(prob: Tensor, xy: Tensor) -> Tensor:
    """Return the probability within `TOLERANCE` of each point, along both axes.

    Shapes:
        prob (B, K, h, w), xy (B, K, 2) -> (B, K)
    """
    along_y, along_x = (
        ((TOLERANCE - (axis(size, like=prob) - xy[..., i, None]).abs()) / WINDOW_SOFTNESS).sigmoid()
        for i, size in zip((1, 0), prob.shape[-2:])
    )
    return ((along_y[..., None, :] @ prob)[..., 0, :] * along_x).sum(dim=-1)


def calibrated_logits(mass: Tensor, coefficients: Tensor) -> Tensor:
    """Return a linear function of a keypoint's log odds, their mean over the image, and 1.

    The mean counts because a sharp peak is less often right when the rest of the pose is unclear.

    Shapes:
        mass (B, K), coefficients (3,) -> (B, K)
    """
    mass = mass.clamp(1e-3, 1 - 1e-3)
    odds = (mass / (1 - mass)).log()
    own, others, bias = coefficients.unbind()
    return own * odds + others * odds.mean(dim=1, keepdim=True) + bias


def fit_calibration(mass: Tensor, is_right: Tensor) -> Tensor:
    """Return the coefficients (3,) of :func:`calibrated_logits`, by logistic regression.

    Args:
        mass: (F, K), of frames that the model was not trained on.
        is_right: (F, K); 1 or 0, NaN to leave a keypoint out.

    Source: none. Related: Platt scaling (Platt, 1999)
    """
    mass, is_right = mass.cpu().double(), is_right.cpu()  # MPS has no float64
    known = is_right.isfinite()
    typical, precision = mass.new_tensor(TYPICAL), mass.new_tensor(PRIOR_PRECISION)
    coefficients = typical.clone().requires_grad_()
    optimizer = torch.optim.LBFGS([coefficients], max_iter=100, line_search_fn="strong_wolfe")

    def objective() -> Tensor:
        optimizer.zero_grad()
        logits, target = calibrated_logits(mass, coefficients)[known], is_right[known].to(mass)
        loss = F.binary_cross_entropy_with_logits(logits, target, reduction="sum")
        loss = loss + (precision * (coefficients - typical).square()).sum() / 2
        loss.backward()
        return loss

    optimizer.step(objective)
    return coefficients.detach().float()
