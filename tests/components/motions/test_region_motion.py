"""Regions that turn and stretch, motions left out in training, and a moving background."""

import math

import pytest
import torch

from components.layers.motion_dropout import MotionDropout
from components.motions.dense_motion import local_motions
from components.ops.affine import affine, region_transform, sqrt_spd
from components.ops.grid import plane
from components.ops.tps import Spline, control_grid
from registry import build
from registry.contract import Batch, Landmarks, Outputs
from tests.support.cases import for_each


def turned(degrees: float) -> torch.Tensor:
    cos, sin = math.cos(math.radians(degrees)), math.sin(math.radians(degrees))
    return torch.tensor([[cos, -sin], [sin, cos]])


def limb(degrees: float, long: float = 0.3, short: float = 0.08) -> torch.Tensor:
    """The covariance of a region with these standard deviations, its long axis at an angle."""
    frame = turned(degrees) * torch.tensor([long, short])
    return frame @ frame.T


@for_each("start", range(0, 180, 15))
@for_each("turn", [-60, -40, 0, 10, 50])
def test_a_turning_limb_turns_wherever_it_points(start, turn):
    found = region_transform(limb(start), limb(start + turn))
    torch.testing.assert_close(found, turned(turn), atol=0.04, rtol=0)


def test_one_region_is_carried_onto_the_other_exactly():
    first, second = limb(20, 0.3, 0.1), limb(75, 0.2, 0.15)
    found = region_transform(first, second)
    lift = 1e-3 * torch.eye(2)
    torch.testing.assert_close(found @ (first + lift) @ found.T, second + lift)
    torch.testing.assert_close(region_transform(first, first), torch.eye(2), atol=1e-5, rtol=0)


def test_a_root_squared_is_the_matrix():
    cov = limb(33)
    torch.testing.assert_close(sqrt_spd(cov) @ sqrt_spd(cov), cov)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (0.04 * torch.eye(2), 0.04 * torch.eye(2)),  # round: no axis
        (0.04 * torch.eye(2), limb(30)),
        (limb(0), limb(90)),  # as far as an axis can turn
        (1e-6 * torch.eye(2), 1e-6 * torch.eye(2)),  # points
    ],
)
def test_gradients_are_finite_and_moderate_where_axes_are_undefined(first, second):
    first, second = (cov.clone().requires_grad_() for cov in (first, second))
    region_transform(first, second).sum().backward()
    for cov in (first, second):
        assert cov.grad.isfinite().all()
        assert cov.grad.abs().max() < 1000


def test_landmarks_with_covariances_move_their_surroundings_as_regions():
    xy = torch.tensor([[[0.25, -0.5]]])
    driving, source = (Landmarks(xy=xy, cov=limb(a)[None, None]) for a in (0, 45))
    _, found = local_motions(driving, source, 8, 8, "half_pixel")[0]
    offset = plane(8, 8) - xy[0, 0]
    torch.testing.assert_close(found, xy[0, 0] + offset @ turned(45).T, atol=0.05, rtol=0)


def test_the_background_moves_by_its_affine_map():
    landmarks = Landmarks(xy=torch.zeros(1, 1, 2))
    matrix = torch.tensor([[[1.0, 0.5, 0.25], [0.0, 2.0, -1.0]]])
    behind, _ = local_motions(landmarks, landmarks, 4, 4, "half_pixel", background=matrix)[0]
    # pixel (3, 0) is at (0.75, -0.75): x = 0.75 - 0.375 + 0.25, y = -1.5 - 1
    torch.testing.assert_close(behind[0, 3], torch.tensor([0.625, -2.5]))


def test_motions_are_left_out_as_often_as_asked_and_never_the_background():
    torch.manual_seed(0)
    dropout = MotionDropout(first=0.3, last=0.3)
    logits = torch.randn(2000, 4, 1, 1)
    found = dropout(logits)
    left_out = (found == 0).float().mean(dim=(0, 2, 3))
    assert left_out[0] == 0
    torch.testing.assert_close(left_out[1:], torch.full((3,), 0.3), atol=0.04, rtol=0)
    torch.testing.assert_close(found.sum(dim=1), torch.ones(2000, 1, 1), atol=1e-4, rtol=0)
    torch.testing.assert_close(dropout.eval()(logits), logits.softmax(dim=1))


def test_dropout_rises_then_ends_and_is_resumed():
    dropout = MotionDropout(first=0.1, last=0.3, rise=4, until=6)
    found = []
    for _ in range(7):
        found.append(float(dropout.probability()))
        dropout(torch.zeros(1, 2, 1, 1))
    assert found == pytest.approx([0.1, 0.15, 0.2, 0.25, 0.3, 0.3, 0.0])
    resumed = MotionDropout(first=0.1, last=0.3, rise=4, until=6)
    resumed.load_state_dict(dropout.state_dict())
    assert float(resumed.probability()) == 0


def stretch(matrix: torch.Tensor) -> Spline:
    control = control_grid(1)[None]
    return Spline(
        control, torch.zeros_like(control), torch.cat((matrix, torch.zeros(2, 1)), 1)[None]
    )


def test_regions_that_follow_a_warp_cost_nothing():
    matrix = torch.tensor([[1.2, 0.3], [0.0, 0.9]])
    seen = limb(10)
    outputs = Outputs(
        landmarks=Landmarks(xy=torch.zeros(1, 1, 2), cov=(matrix @ seen @ matrix.T)[None, None]),
        warped_landmarks=Landmarks(xy=torch.zeros(1, 1, 2), cov=seen[None, None]),
    )
    loss = build(dict(type="losses/equivariance_regions", weight=1.0), "loss", "losses")
    assert loss(outputs, Batch(warp=stretch(matrix))) == pytest.approx(0, abs=1e-5)
    # twice the variance in every direction: |1 - 1/2| on the diagonal, 0 beside it
    still = loss(outputs, Batch(warp=stretch(matrix / math.sqrt(2))))
    assert still == pytest.approx(0.25, abs=0.02)


def test_a_background_that_comes_back_costs_nothing():
    there = torch.tensor([[2.0, 0.0, 0.5], [0.0, 2.0, 0.0]])
    back = torch.tensor([[0.5, 0.0, -0.25], [0.0, 0.5, 0.0]])
    loss = build(dict(type="losses/background_cycle", weight=9.0), "loss", "losses")
    assert loss(Outputs(background=torch.stack((there, back))[None]), Batch()) == 0
    # there twice: 1 - 4 twice, and a shift of 0.5 * 2 + 0.5
    twice = Outputs(background=torch.stack((there, there))[None])
    assert loss(twice, Batch()) == pytest.approx(7.5)


MODEL = dict(
    type="pipelines/motion_transfer",
    encoder=dict(
        type="encoders/keypoint_hourglass", num_landmarks=3, stride=2, width=4, depth=2, padding=3,
        jacobian=None,
    ),
    bottleneck=dict(type="bottlenecks/gaussian"),
    motion=dict(
        type="motions/dense_motion", num_landmarks=3, stride=2, width=4, depth=2, dropout=0.3
    ),
    background=dict(
        type="motions/background", encoder=dict(type="encoders/resnet", width=2, in_channels=6)
    ),
    decoder=dict(type="decoders/occlusion_aware", width=4, num_down_blocks=1, blocks=1, blend=True),
)  # fmt: skip


@pytest.mark.slow
def test_regions_and_background_in_the_pipeline():
    torch.manual_seed(0)
    pipeline = build(MODEL, "model")
    images = torch.rand(4, 3, 32, 32)
    source, driving = images[:2], images[2:]
    out = pipeline(Batch(source=source, driving=driving, target=driving))
    assert out.background.shape == (2, 2, 2, 3)
    (out.render.mean() + out.background.sum()).backward()
    assert {"detector", "motion", "generator", "background"} == set(pipeline.parameter_groups())
    pipeline.eval()
    with torch.no_grad():
        pipeline.background.head.bias[2] = 0.5  # everything behind comes from further right
        found = pipeline.infer(Batch(source=source, driving=driving)).motion
        still = pipeline.motion(source, *(pipeline._landmarks(x) for x in (driving, source)))
    moved = found.weights[:, :1].movedim(1, -1) * torch.tensor([0.5, 0.0])
    # the hourglass sees the moved background too, so only most of the difference is its shift
    assert (found.grid - still.grid - moved).abs().mean() < 0.5 * moved.abs().mean()
    assert torch.isfinite(pipeline.transfer(source[0], driving)).all()


def test_a_motion_that_keeps_its_background_still_is_refused():
    monkeynet = dict(type="motions/monkeynet", num_landmarks=3, width=4, depth=2)
    with pytest.raises(ValueError, match="MonkeyNet keeps its background still"):
        build({**MODEL, "motion": monkeynet}, "model")


def test_affine_maps_points():
    matrix = torch.tensor([[[0.0, 1.0, 0.5], [2.0, 0.0, 0.0]]])
    found = affine(matrix, torch.tensor([[[1.0, 3.0]]]))
    torch.testing.assert_close(found, torch.tensor([[[[3.5, 2.0]]]]))
