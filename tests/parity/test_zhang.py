"""Zhang et al. 2018 against their official formulas (tests/golden/excerpt.py).

The file's numbers are those formulas written again in NumPy, not a run of the official code. Its
points are (y, x) in [0, 1] and its maps have channels last.
"""

import math
from dataclasses import replace

import pytest
import torch
from torch import Tensor, nn

from components.ops.grid import plane
from components.ops.part_pooling import pool_parts, regions
from components.ops.tps import Spline, affine_matrix, control_grid, fit
from components.rasterizers.shares import shares
from components.warps.tps_offsets import spline_from_offsets
from registry import build
from registry.contract import Batch, Landmarks, Outputs
from tests.support.official.golden_file import Golden, require_all_read

SCALE = 80 / 96  # the file's constants refer to the image before it was padded


@pytest.fixture(scope="module")
def golden() -> Golden:
    return Golden("zhang_operators")


def loss(name: str, **arguments: object) -> nn.Module:
    return build(dict(type=f"losses/{name}", **arguments), "l", "losses")


def logits_of(golden: Golden) -> Tensor:
    return golden["input/logits"].double().movedim(-1, 1)


def read(logits: Tensor) -> Landmarks:
    return build(dict(type="bottlenecks/channel_softmax", num_landmarks=5), "b")(logits)


def official(xy: Tensor) -> Tensor:
    return (xy.flip(-1) + 1) / 2


def test_landmarks(golden):
    logits = logits_of(golden)
    golden.check("heatmap", logits.softmax(dim=1).movedim(1, -1))
    golden.check("coordinate_grid", official(plane(24, 24)))
    found = read(logits)
    spread = found.cov[..., 0, 0].sqrt() / 2
    golden.check("landmarks", torch.cat((official(found.xy), spread[..., None]), dim=-1))
    torch.testing.assert_close(found.cov[..., 1, 1], found.cov[..., 0, 0])
    assert not found.cov[..., 0, 1].any()


def test_descriptors(golden):
    features = golden["input/features"].double().movedim(-1, 1)
    golden.check("patch_features", pool_parts(regions(logits_of(golden)), features, "sum"))


def test_constraints_and_their_gradients(golden):
    """The gradients with respect to the logits, too; equivariance compares two halves of a batch.

    The warp is that of the file: similarity, then spline.
    """
    logits = logits_of(golden).requires_grad_()
    found = read(logits)
    first, second = (
        replace(found, xy=found.xy[half], cov=None, score=None, prob=None)
        for half in (slice(0, 2), slice(2, 4))
    )
    single, pair = Outputs(landmarks=found), Outputs(landmarks=first, warped_landmarks=second)
    straight, bent = warps_of(golden)
    golden.check("equivariance/after_similarity", straight(second.xy))
    # the file solves for a spline of d^2 log(d^2 + 1e-5), and applies d^2 log(d + 1e-6)
    slack = 3e-5
    golden.check("equivariance/after_both", bent(straight(second.xy)), slack)
    batch = Batch(warp=lambda xy: bent(straight(xy)))
    values = {
        "concentration": loss("concentration", weight=100 / SCALE**2)(single, Batch()),
        "separation": loss("separation", weight=20.0, bandwidth=2 * 0.08 * SCALE)(single, Batch()),
        "equivariance": loss("equivariance_points", weight=1e4 / SCALE * 2 * 5, distance="l2")(
            pair, batch
        ),
    }
    slacks = {"equivariance": 2e4 * 5 * slack}
    for name, value in values.items():
        golden.check(f"loss/{name}", value, slacks.get(name, 0.0))
        slope = torch.autograd.grad(value, logits, retain_graph=True)[0].movedim(1, -1)
        golden.check(f"grad_logits/{name}", slope, 107.5 * slack if name in slacks else 0.0)


def warps_of(golden: Golden) -> tuple[Spline, Spline]:
    """The similarity and the thin-plate spline of the file."""
    angle, scale, shift = (
        golden[f"input/{n}"].double() for n in ("rotation", "scale", "translation")
    )
    matrix = affine_matrix(angle, scale[:, None].expand(-1, 2), shift)
    golden.check("similarity_matrix", matrix)
    offsets = golden["input/control_offsets"].double()
    nowhere = torch.zeros(2, 1, 2, dtype=torch.float64)
    return Spline(nowhere, nowhere, matrix), spline_from_offsets(
        offsets, torch.eye(2, 3, dtype=torch.float64)
    )


def test_splines(golden):
    control = control_grid(7, extent=6 / 7)
    golden.check("tps/control_grid", control)
    offsets = golden["input/control_offsets"].double()
    spline = fit(control.double(), control + offsets)
    columns = spline.affine[..., [2, 0, 1]], spline.weight.transpose(1, 2)
    golden.check("tps/coefficients", torch.cat(columns, dim=-1), 1e-3)


@pytest.mark.parametrize("level", range(5))
def test_maps_of_the_decoder(golden, level):
    """With the official factor, and the 1e-6 that its code adds to determinants."""
    xy = 2 * golden["output/landmarks"][..., :2].double().flip(-1) - 1
    square = 2.0**level / 64  # of the deviation, 1/8 of the side at first
    variance = 4 * (square**2 + 1e-6) / square
    peak = 1 / (2 * math.pi * square**2 + 1e-6) / 12**2
    golden.check(f"decoder/level{level}", shares(xy, variance, peak, 12, 12).movedim(1, -1))


def test_the_rasterizer_weighs_densities():
    """At a landmark alone, a density of 1 / (2 pi s^2) per image against 1 of the background."""
    drawn = build(dict(type="rasterizers/shares", image_size=9, deviations=(0.25, 0.5)), "r")(
        Landmarks(xy=torch.zeros(1, 1, 2))
    )
    for first, side in ((0, 1 / 8), (2, 1 / 4)):
        density = 1 / (2 * math.pi * side**2)
        expected = torch.tensor([density, 1]) / (density + 1)
        torch.testing.assert_close(drawn[0, first : first + 2, 4, 4], expected)


def test_reconstruction(golden):
    render = golden["input/decoded"].sigmoid().movedim(-1, 1)
    target = golden["input/image_u8"].movedim(-1, 1) / 255
    found = loss("likelihood")(Outputs(render=render), Batch(target=target))
    constant = 0.1 * 3 * 20**2 * math.log(2 * math.pi) / 2
    golden.check("loss/reconstruction", found + constant)


def test_reconstruction_rises_with_training():
    value = loss("likelihood", weight=1.0, milestones=(1, 2))
    outputs, batch = Outputs(render=torch.ones(1, 3, 1, 1)), Batch(target=torch.zeros(1, 3, 1, 1))
    assert [value(outputs, batch).item() for _ in range(4)] == [1.5, 15, 150, 150]
    assert value.eval()(outputs, batch).item() == 150
    assert value.done == 4


def test_every_tensor_is_read(request):
    padding = "images are not padded here"
    sampler = "the official sampler moves images at the identity; ops/warp does not"
    formula = "other maps of the official code, which its decoder does not use"
    unread = {
        "output/moments": "deviations along x and y, of which output/landmarks has the mean",
        "output/padded_image": padding,
        "output/unpadded_landmarks": padding,
        "output/tps/image": sampler,
        "output/similarity/image": sampler,
        "output/identity_image": sampler,
        "output/render/isotropic": formula,
        "output/render/full": formula,
    }
    require_all_read(
        request, "zhang_operators", unread={f"zhang_operators/{k}": v for k, v in unread.items()}
    )
