"""Thin-plate splines: one form for all parameterisations, evaluated for a whole batch at once.

A spline maps a point z of the *warped* image to the corresponding point of the original,
T(z) = A (z, 1) + sum_n w_n U(|z - c_n|).
"""

from dataclasses import dataclass
from functools import lru_cache
from typing import Literal

import torch
from torch import Tensor

from components.ops.backend.tracing import is_traced
from components.ops.backend.transfer import indices, to_float64, upload
from components.ops.grid import Grid, axis, plane
from components.ops.image.isotropic import (
    aspect_ratio,
    from_isotropic,
    linear_from_isotropic,
    to_isotropic,
)

Kernel = Literal["r2_log_r2", "l1"]
CONVERGED = 8  # an inverse with an error of so many roundings gets no better


@dataclass(frozen=True, slots=True)
class Spline:
    """A batch of splines.

    Attributes:
        control: (B, N, 2) control points.
        weight: (B, N, 2) coefficients w.
        affine: (B, 2, 3) matrix A.
        kernel: ``r2_log_r2``: r^2 log(r^2 + 1e-9) of the Euclidean distance, or ``l1``:
            r^2 log(r + 1e-6) of the L1 distance (FOMM).
        canvas: coordinates are divided by this before and multiplied by it after: 2 for splines
            defined on an image padded by half its size on every side (KeypointGAN).
        is_affine: the weights are known to be 0, which spares a GPU the iteration in ``invert``.
    """

    control: Tensor
    weight: Tensor
    affine: Tensor
    kernel: Kernel = "r2_log_r2"
    canvas: float = 1.0
    is_affine: bool = False

    def __call__(self, xy: Tensor) -> Tensor:
        """Map points.

        Shapes:
            (B, P, 2) or (1, P, 2) -> (B, P, 2)
        Source: imm sec 3; fomm sec 3.3
        """
        z = xy / self.canvas
        if len(z) == 1 and self.control.stride(0) == 0:  # an expanded set: the same for all items
            basis = radial(z[0], self.control[0], self.kernel)
            nonlinear = torch.einsum("pn,bni->bpi", basis, self.weight)
        else:
            nonlinear = radial(z, self.control, self.kernel) @ self.weight
        linear = z @ self.affine[..., :2].transpose(-1, -2) + self.affine[..., None, :, 2]
        return self.canvas * (nonlinear + linear)

    def grid(self, height: int, width: int, grid: Grid = "half_pixel") -> Tensor:
        """Return where each pixel of the warped image comes from.

        Shapes:
            -> (B, height, width, 2)
        """
        needs_grad = any(
            tensor.requires_grad for tensor in (self.control, self.weight, self.affine)
        )
        is_plain = not (needs_grad or is_traced()) and self.control.is_cpu
        if is_plain and (len(self.control) == 1 or self.control.stride(0) == 0):  # shared by all
            control = tuple(map(tuple, self.control[0].tolist()))
            basis = _grid_basis(
                control, self.kernel, self.canvas, height, width, grid, self.weight.dtype
            )
            factors = torch.cat((self.weight.mT, self.affine), dim=-1)
            return (factors @ basis).mT.unflatten(1, (height, width))
        xy = plane(height, width, grid, self.weight).flatten(0, 1)[None]
        return self(xy).unflatten(1, (height, width))

    def slope(self, xy: Tensor) -> Tensor:
        """Return the derivative dT/dp; row i holds the derivatives of coordinate i.

        Shapes:
            (B, P, 2) -> (B, P, 2, 2)
        Source: fomm sec 3.3
        """
        nonlinear = radial_slope(xy / self.canvas, self.control, self.kernel)
        return self.affine[..., None, :, :2] + torch.einsum(
            "bpnj,bni->bpij", nonlinear, self.weight
        )

    def invert(self, xy: Tensor, steps: int = 8) -> Tensor:
        """Return the points that T maps to ``xy``: where keypoints of the original end up.

        Newton's method from the inverse of the affine part; it converges wherever T is one-to-one,
        as the splines of all samplers of this package are inside the image.

        Shapes:
            (B, P, 2) -> (B, P, 2)
        """
        on_host = self.weight.is_cpu  # elsewhere, a check of values would wait for the device
        inverse_linear = torch.linalg.inv_ex(self.affine[..., :2], check_errors=on_host)[0].mT
        guess = (xy - self.canvas * self.affine[..., None, :, 2]) @ inverse_linear
        if self.is_affine or (on_host and not self.weight.any()):
            return guess
        may_stop = on_host and not (guess.requires_grad or self.weight.requires_grad or is_traced())
        for _ in range(steps):
            error = self(guess) - xy
            if may_stop and not (error.abs() > CONVERGED * torch.finfo(error.dtype).eps).any():
                break
            guess = guess - _solve(self.slope(guess), error[..., None])[..., 0]
        return guess


@dataclass(frozen=True, slots=True)
class OblongSpline:
    """Splines that act on the isotropic units of oblong images, so that rotations do not shear.

    Its methods are those of :class:`Spline`, in normalized coordinates.

    Attributes:
        spline: in isotropic units.
        aspect: width / height of the images.
    """

    spline: Spline
    aspect: float

    def __call__(self, xy: Tensor) -> Tensor:
        """Map points (B, P, 2) or (1, P, 2)."""
        return from_isotropic(self.spline(to_isotropic(xy, self.aspect)), self.aspect)

    def grid(self, height: int, width: int, grid: Grid = "half_pixel") -> Tensor:
        """Return the mapped position of every pixel, (B, height, width, 2)."""
        like = self.spline.grid(1, 1)  # a user's spline shows its device and length in no other way
        xy = plane(height, width, grid, like).flatten(0, 1)
        count = 1 if isinstance(self.spline, Spline) else len(like)  # ours share the radial basis
        return self(xy.expand(count, -1, -1)).unflatten(1, (height, width))

    def slope(self, xy: Tensor) -> Tensor:
        """Return the Jacobians (B, P, 2, 2) at points."""
        return linear_from_isotropic(self.spline.slope(to_isotropic(xy, self.aspect)), self.aspect)

    def invert(self, xy: Tensor, *args: int, **kwargs: int) -> Tensor:
        """Return the points (B, P, 2) that are mapped to these."""
        origins = self.spline.invert(to_isotropic(xy, self.aspect), *args, **kwargs)
        return from_isotropic(origins, self.aspect)


ImageSpline = Spline | OblongSpline


def match_aspect(spline: Spline, images: Tensor) -> ImageSpline:
    """Return what a warp has drawn for a square, for images (..., H, W) of any shape."""
    aspect = aspect_ratio(images)
    return spline if aspect == 1 else OblongSpline(spline, aspect)


def affine_spline(affine: Tensor) -> Spline:
    """Return the splines that are these affine maps.

    Shapes:
        (B, 2, 3) -> Spline of B
    """
    control = upload(control_grid(1), affine).expand(len(affine), -1, -1)
    return Spline(control, torch.zeros_like(control), affine, is_affine=True)


def _solve(matrix: Tensor, rhs: Tensor) -> Tensor:
    """Solve linear systems. On a GPU a singular one gives inf or NaN: a check would wait for it."""
    return torch.linalg.solve_ex(matrix, rhs, check_errors=matrix.is_cpu)[0]


@lru_cache(maxsize=8)
def _grid_basis(
    control: tuple[tuple[float, ...], ...],
    kernel: Kernel,
    canvas: float,
    height: int,
    width: int,
    grid: Grid,
    dtype: torch.dtype,
) -> Tensor:
    """Return the basis (N + 3, H W) that w and A multiply; cached, as every step needs it."""
    points = torch.tensor(control, dtype=dtype)
    z = plane(height, width, grid, points).flatten(0, 1) / canvas
    return canvas * torch.cat((radial(z, points, kernel).T, z.T, z.new_ones(1, len(z))))


def radial(xy: Tensor, control: Tensor, kernel: Kernel) -> Tensor:
    """Evaluate the radial basis.

    Shapes:
        xy (B, P, 2), control (B, N, 2) or (N, 2) -> (B, P, N)
    """
    # each axis by itself: a sum over a last dimension of two takes four times as long
    dx, dy = (xy[..., :, None, i] - control[..., None, :, i] for i in (0, 1))
    if kernel == "l1":
        r = dx.abs() + dy.abs()
        return r * r * (r + 1e-6).log()
    r2 = dx.square() + dy.square()
    return r2 * (r2 + 1e-9).log()


def radial_slope(xy: Tensor, control: Tensor, kernel: Kernel) -> Tensor:
    """Return the derivative of :func:`radial` with respect to x and y.

    Shapes:
        xy (B, P, 2), control (B, N, 2) or (N, 2) -> (B, P, N, 2)
    """
    difference = xy[..., :, None, :] - control[..., None, :, :]
    if kernel == "l1":
        r = difference.abs().sum(dim=-1, keepdim=True)
        return difference.sign() * (2 * r * (r + 1e-6).log() + r * r / (r + 1e-6))
    r2 = difference.square().sum(dim=-1, keepdim=True)
    return 2 * difference * ((r2 + 1e-9).log() + r2 / (r2 + 1e-9))


def fit(control: Tensor, moved: Tensor, smoothing: float = 0.0) -> Spline:
    """Solve for the spline with T(control) = moved.

    Args:
        control: one set of control points for the whole batch, or one per item.
        moved: where they come from.
        smoothing: added to the diagonal of the system; T then passes near the points, and is
            defined even if two control points coincide. 0.01 in TPSM.

    Shapes:
        control (N, 2) or (B, N, 2), moved (B, N, 2)
    Source: factorized sec 3; lorenz sec 3; tpsm sec 3
    Differs: as in TPSM's official code, the rows that constrain the affine part are smoothed too
    """
    n = control.shape[-2]
    ones = torch.cat((torch.ones_like(control[..., :1]), control), dim=-1)  # (..., N, 3)
    basis = radial(control, control, "r2_log_r2")
    corner = control.new_zeros(*control.shape[:-2], 3, 3)
    system = torch.cat((torch.cat((basis, ones), -1), torch.cat((ones.mT, corner), -1)), -2)
    system = system + smoothing * torch.eye(n + 3, dtype=system.dtype, device=system.device)
    rhs = torch.cat((moved, moved.new_zeros(len(moved), 3, 2)), dim=1)
    # float64: the system of a 10 x 10 grid is too ill-conditioned for float32
    solution = _solve(to_float64(system), to_float64(rhs))
    solution = solution.to(moved.dtype).to(moved.device)
    affine = solution[:, n:].mT[..., indices((1, 2, 0), solution)]
    return Spline(control.expand_as(moved), solution[:, :n], affine)


def control_grid(side: int, extent: float = 1.0) -> Tensor:
    """Return side x side control points spread over [-extent, extent].

    Shapes:
        (side * side, 2)
    """
    line = axis(side, "corners") * extent
    return torch.cartesian_prod(line, line).flip(-1)


def affine_matrix(angle: Tensor, scale: Tensor, shift: Tensor) -> Tensor:
    """Return matrices of rotation times scale, with a shift.

    Shapes:
        angle (B,), scale (B, 2) of x and y, shift (B, 2) -> (B, 2, 3)
    """
    cos, sin = angle.cos(), angle.sin()
    rows = torch.stack(
        (
            scale[:, 0] * cos,
            -scale[:, 1] * sin,
            shift[:, 0],
            scale[:, 0] * sin,
            scale[:, 1] * cos,
            shift[:, 1],
        ),
        dim=-1,
    )
    return rows.unflatten(-1, (2, 3))
