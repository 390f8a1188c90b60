"""Motion without images, and the predictor that learns from it."""

import numpy as np
import pytest
import torch

from components.ops.landmark_states import keep_grounded
from registry.contract import Batch, Outputs
from tests.support.tiny.people import write_motion
from zoo.drawing.parts.datasets.motions import METRES_PER_UNIT, Motions, swing_arms
from zoo.drawing.parts.losses.joint_motion import JointMotion
from zoo.drawing.parts.predictors.pose_mlp import PoseMlp
from zoo.tracking.people.anatomy import JOINTS

CONTEXT, STEPS, SPEED = 6, 4, 1.5
LEGS = ((0, 1, 2), (5, 4, 3))


@pytest.fixture
def motion(tmp_path):
    write_motion(tmp_path / "motion.npz", SPEED)
    return str(tmp_path / "motion.npz")


def sample_windows(source, **options):
    dataset = Motions(source=source, context=CONTEXT, steps=STEPS, noise=0, **options)
    return np.stack([dataset.sample(i, np.random.default_rng(i))["states"] for i in range(60)])


@pytest.mark.parametrize("frame_rate", [25, 50])
def test_a_window_has_the_speed_of_its_recording(motion, frame_rate):
    states = sample_windows(motion, split="test", gestures=0, frame_rate=frame_rate)
    rise = -METRES_PER_UNIT * frame_rate * (states[:, -1, 12, 1] - states[:, -2, 12, 1])
    assert np.median(rise) == pytest.approx(SPEED, rel=0.1)


def test_gestures_move_only_the_arms_and_keep_their_lengths(motion):
    states = sample_windows(motion, gestures=1)
    moves = np.ptp(states[..., :2], axis=1).max(axis=(0, 2)) > 1e-6
    assert {JOINTS[k].partition("_")[2] for k in np.flatnonzero(moves)} == {"elbow", "wrist"}
    arms = swing_arms(np.arange(50) / 25, np.random.default_rng(0))
    assert np.linalg.norm(arms[:, :, 1] - arms[:, :, 0], axis=-1) == pytest.approx(0.26)


def test_a_wrong_file_of_motion_is_named(motion, tmp_path):
    np.savez(tmp_path / "poses.npz", joints=np.zeros((3, 15, 3)))
    with pytest.raises(ValueError, match=r"poses\.npz' is no file of motion"):
        Motions(source=str(tmp_path / "poses.npz"))
    with pytest.raises(FileNotFoundError, match="there is no"):
        Motions(source=str(tmp_path / "missing.npz"))
    with pytest.raises(ValueError, match="nobody stands still"):
        Motions(source=motion, split="test")


@pytest.fixture
def predictor():
    torch.manual_seed(0)
    return PoseMlp(num_landmarks=15, context=CONTEXT, horizon=STEPS, width=16, partners=[LEGS])


@pytest.fixture
def states():
    generator = torch.Generator().manual_seed(1)
    xy = torch.rand(2, 1, 15, 2, generator=generator)
    xy = xy + 0.01 * torch.rand(2, CONTEXT, 15, 2, generator=generator).cumsum(dim=1)
    return torch.cat((xy, torch.ones(2, CONTEXT, 15, 1)), dim=-1)


def test_a_forecast_follows_the_place_and_the_size_of_the_subject(predictor, states):
    def move(each):
        return each * torch.tensor([0.3, 0.3, 1]) + torch.tensor([0.5, -0.2, 0])

    torch.testing.assert_close(predictor(move(states), 9), move(predictor(states, 9)))


def test_exchanged_legs_and_unseen_joints_change_no_forecast(predictor, states):
    states[:, :2, 7, 2] = 0
    spoiled = states.clone()
    spoiled[:, :2, 7, :2] = 9
    spoiled[:, 3, [*LEGS[0], *LEGS[1]]] = states[:, 3, [*LEGS[1], *LEGS[0]]]
    torch.testing.assert_close(predictor(spoiled, 3)[:, -3:], predictor(states, 3)[:, -3:])


def test_a_short_context_counts_as_one_whose_beginning_is_unseen(predictor, states):
    states[:, :3] = 0
    torch.testing.assert_close(predictor(states[:, 3:], 3)[:, -3:], predictor(states, 3)[:, -3:])


def test_a_forecast_rises_only_as_far_as_the_feet_have_been_rising():
    standing = torch.tensor([[0.0, 1, 1], [0, 0, 1]])  # a foot, and the head above it
    up, times = torch.tensor([0.0, -1, 0]), torch.arange(-2.0, 4)[:, None, None]
    climbing = standing + 0.2 * times * up
    seen, future = climbing[:3], climbing[3:]
    assert torch.equal(keep_grounded(seen, future, [0], 0.1), future)
    lowered = keep_grounded(standing.expand(3, -1, -1), future, [0], 0.1)
    torch.testing.assert_close(lowered, (standing + 0.1 * up).expand(3, -1, -1))
    waist_up = (standing * torch.tensor([[1, 1, 0], [1, 1, 1]])).expand(3, -1, -1)
    assert torch.equal(keep_grounded(waist_up, future, [0], 0.1), future)


def test_the_loss_leaves_out_unknown_joints(states):
    true = states + torch.tensor([0.1, 0, 0])
    true[:, :, 0] = torch.tensor([7.0, 7, 0])
    loss = JointMotion(steps=2)(Outputs(states=states, true_states=true), Batch())
    assert loss.item() == pytest.approx(0.1, abs=1e-5)
