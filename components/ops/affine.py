"""2D affine maps of landmarks and backgrounds, in float32 even under autocast."""

import torch
from torch import Tensor

from components.ops.grid import at_least_float32

COVARIANCE_EPS = 1e-3  # added in every direction: one pixel squared, in a 64-pixel image
ISOTROPY_EPS = 0.01  # Gaussians that are less elongated than this yield almost no rotation


def inverse(matrix: Tensor) -> Tensor:
    """Return the inverses, by the explicit formula.

    Shapes:
        (..., 2, 2) -> (..., 2, 2)

    Example:
        >>> inverse(torch.tensor([[2.0, 1.0], [0.0, 4.0]]))
        tensor([[ 0.5000, -0.1250],
                [ 0.0000,  0.2500]])
    """
    (a, b), (c, d) = ([row[..., 0], row[..., 1]] for row in at_least_float32(matrix).unbind(-2))
    adjugate = torch.stack((d, -b, -c, a), dim=-1).unflatten(-1, (2, 2))
    return adjugate / (a * d - b * c)[..., None, None]


def product(first: Tensor, second: Tensor) -> Tensor:
    """Return first @ second.

    Shapes:
        (..., 2, 2), (..., 2, 2) -> (..., 2, 2)
    """
    first, second = at_least_float32(first), at_least_float32(second)
    return (first[..., None] * second[..., None, :, :]).sum(dim=-2)


def affine(matrix: Tensor, xy: Tensor) -> Tensor:
    """Return A z + t for every point z.

    Shapes:
        matrix (B, 2, 3), xy (h, w, 2) or (B, h, w, 2) -> (B, h, w, 2)
    """
    matrix = at_least_float32(matrix)[:, None, None]
    return (matrix[..., :2] * xy[..., None, :]).sum(dim=-1) + matrix[..., 2]


def sqrt_spd(cov: Tensor) -> Tensor:
    """Return the symmetric square roots of positive definite matrices, in closed form.

    Shapes:
        (..., 2, 2) -> (..., 2, 2)

    Example:
        >>> sqrt_spd(torch.tensor([[4.0, 0.0], [0.0, 9.0]]))
        tensor([[2., 0.],
                [0., 3.]])
    """
    a, b, d = cov[..., 0, 0], cov[..., 0, 1], cov[..., 1, 1]
    det = (a * d - b * b).clamp_min(1e-20).sqrt()[..., None, None]
    eye = torch.eye(2, dtype=cov.dtype, device=cov.device)
    return (cov + det * eye) / ((a + d)[..., None, None] + 2 * det).sqrt()


def region_transform(cov: Tensor, other: Tensor) -> Tensor:
    """Return the rotation and stretch that map one Gaussian's region to another's.

    The map M satisfies M cov M^T = other. Of all such maps it is the one that takes the major axis
    to the major axis by the smaller rotation: an axis has no direction, so rotations are below 90
    degrees. Gradients are finite everywhere: circular regions do not rotate, and small ones hardly
    stretch.

    Shapes:
        (..., 2, 2), (..., 2, 2) -> (..., 2, 2)
    Source: mraa sec 3
    Differs: the paper derives a frame from each covariance by a singular value decomposition and
        multiplies one by the other's inverse. Such a frame has a 180-degree discontinuity, and its
        gradient is infinite for a circular region; here only the relative rotation is computed
    """
    eye = COVARIANCE_EPS * torch.eye(2, dtype=torch.float32, device=cov.device)
    cov, other = at_least_float32(cov) + eye, at_least_float32(other) + eye
    # elongation as a vector whose angle is twice that of the major axis
    (x, y), (u, v) = _elongation(cov), _elongation(other)
    real, imaginary = x * u + y * v, x * v - y * u  # its angle: twice the rotation
    length = (real.square() + imaginary.square() + 1e-12).sqrt()
    cos, sin = length + real + ISOTROPY_EPS, imaginary  # half that angle
    norm = (cos.square() + sin.square()).sqrt()
    cos, sin = cos / norm, sin / norm
    rotation = torch.stack((cos, -sin, sin, cos), dim=-1).unflatten(-1, (2, 2))
    return product(product(sqrt_spd(other), rotation), inverse(sqrt_spd(cov)))


def local_similarity(xy: Tensor, other: Tensor, radius: float) -> Tensor:
    """Return each landmark's local rotation and scale, estimated from its neighbours.

    Neighbours that are close in both poses get more weight, since a limb moves rigidly. The
    similarity is their least-squares fit, regularised towards the identity where there are few.
    FOMM's detector predicts such maps instead.

    Args:
        xy, other: the same landmarks in two poses.
        radius: distance at which a neighbour's weight has fallen to exp(-1/2).

    Shapes:
        (B, K, 2), (B, K, 2) -> (B, K, 2, 2)
    Source: none
    """
    xy, other = at_least_float32(xy), at_least_float32(other)
    a = xy[:, None] - xy[:, :, None]  # (B, K, neighbour, 2)
    b = other[:, None] - other[:, :, None]
    sq_distance = (a.square() + b.square()).sum(dim=-1) / 2
    weight = torch.exp(-sq_distance / (2 * radius**2))[..., None]
    real = (weight * a * b).sum(dim=(-2, -1))
    imaginary = (weight * (a[..., :1] * b[..., 1:] - a[..., 1:] * b[..., :1])).sum(dim=(-2, -1))
    variance, prior = (weight * a.square()).sum(dim=(-2, -1)), radius**2 / 16
    cos, sin = (real + prior) / (variance + prior), imaginary / (variance + prior)
    return torch.stack((cos, -sin, sin, cos), dim=-1).unflatten(-1, (2, 2))


def _elongation(cov: Tensor) -> tuple[Tensor, Tensor]:
    a, b, d = cov[..., 0, 0], cov[..., 0, 1], cov[..., 1, 1]
    return (a - d) / (a + d), 2 * b / (a + d)
