"""Legs keep their points where they cross, and hands that clap keep theirs."""

import numpy as np
import pytest
import torch

from components.data.motion.pair_tracking import Peaks, count_meetings, track_pair
from components.data.motion.track_discovery import discover_tracks
from components.diagnostics.exchanges import choose_span, find_exchanges
from tests.support.tiny.walker import (
    LENGTH,
    PERIOD,
    STILL,
    by_side,
    clap,
    draw_features,
    draw_masks,
    walk,
)
from zoo.tracking.fewshot.planning.propagation import propagate_keypoints

ALONG_X = np.array([1.0, 0.0])


def follow(xy, shown=None, points=slice(None), transitions=STILL):
    labels = torch.full_like(xy, torch.nan)
    labels[0] = xy[0]
    features = draw_features(xy if shown is None else shown)
    return propagate_keypoints(features, transitions, labels[:, points], draw_masks(xy))


def share_right(found, xy):
    return float(((found - xy).norm(dim=-1) < 0.1).float().mean())


@pytest.mark.parametrize("points", [[0, 1, 2, 3, 4], [0, 2, 4]], ids=["both legs", "one leg"])
def test_one_label_is_followed_through_all_crossings(points):
    assert share_right(by_side(walk()), walk()) < 0.7
    assert share_right(follow(walk(), points=points), walk()[:, points]) > 0.95


def test_hands_that_bounce_off_each_other_stay_on_their_sides():
    found = follow(clap())
    is_apart = clap()[:, 0, 0] > 0.2
    assert share_right(found[is_apart], clap()[is_apart]) > 0.95


def test_a_hidden_foot_is_missing_and_does_not_jump_to_its_partner():
    shown, hidden = walk(), slice(PERIOD - 2, PERIOD + 3)
    shown[hidden, 0] = torch.nan
    found = follow(walk(), shown)
    assert found[PERIOD - 1 : hidden.stop, 0].isnan().all()
    assert not (found[hidden, 0, 0] < 0).any()
    assert share_right(found[hidden.stop :], walk()[hidden.stop :]) > 0.95


def test_a_lookalike_beside_the_mask_takes_no_point():
    xy = walk()[:8]
    features = draw_features(xy)
    features[1:] = features[1:].roll(9, dims=-1)  # all has moved but the masks
    labels = torch.full_like(xy, torch.nan)
    labels[0] = xy[0]
    free, masked = (
        propagate_keypoints(features, STILL[:7], labels, m) for m in (None, draw_masks(xy))
    )
    assert free[1:, 4, 0].min() > 0.6
    assert not (masked[1:, 4, 0] > 0.6).any()


def test_points_that_stop_side_by_side_go_back_and_others_pass():
    for lead, num_passes in (([4, 3, 2, 1, 0, -1, -2, -3], 1), ([4, 3, 1, *[0] * 6, 1, 3, 4], 0)):
        x = 0.1 * np.abs(lead)
        xy = np.stack((x, -x), axis=1)[..., None] * ALONG_X
        peaks = Peaks(xy, np.full((len(x), 2), 5.0), np.zeros((len(x), 2, 3)))
        assert count_meetings(track_pair(peaks, ALONG_X, 0.05), ALONG_X) == (1, num_passes)


@pytest.mark.slow
def test_discovery_gives_each_foot_a_landmark_that_stays_on_it():
    features = draw_features(walk())
    xy = discover_tracks(features - features.mean(), draw_masks(walk()), STILL, 8, 0).xy
    shares = (torch.cdist(xy, walk()[:, :2]) < 0.12).float().mean(dim=0)
    assert (shares.amax(dim=0) > 0.9).all()


def test_the_check_names_points_that_change_legs_and_a_frame_in_which_they_are_wrong():
    def check(xy, truth):
        return find_exchanges(xy.numpy(), list(draw_masks(truth).float().numpy()))

    assert check(walk(), walk()) == check(clap(), clap()) == []
    feet, knees = check(by_side(walk()), walk())
    assert (feet[:2], knees[:2]) == ((0, 1), (2, 3))
    assert walk()[feet.frame, 0, 0] < -0.3


def test_the_checked_frames_follow_each_other_and_include_the_start():
    assert choose_span(LENGTH, 50) == range(LENGTH)
    assert choose_span(9000, 500) == range(500, 660, 2)
    assert not choose_span(10)


def test_a_hand_that_bounces_off_a_swaying_hip_is_no_exchange():
    x = np.abs(np.sin(np.arange(80) / 5))[:, None] * (-0.08, 0.6)
    xy = np.stack((x, np.zeros_like(x)), axis=-1)
    assert not find_exchanges(xy, [np.zeros((8, 8))] * 80)
