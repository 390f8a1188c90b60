"""Points that are chosen without labels lie where a body bends, and stay on their parts."""

import numpy as np
import pytest
import torch

from components.data.keyframe_tracks import find_skeleton
from components.data.motion.articulation import weigh_articulation
from components.data.motion.point_tracker import GRID_SIZE, Transition
from components.data.motion.track_discovery import discover_tracks
from tests.support.tiny import biped

TIMES = range(12)
FEET = torch.tensor(np.stack([biped.feet(t) for t in TIMES])).float()
MASKS = torch.tensor(np.stack([biped.body(t, GRID_SIZE)[0] > 0 for t in TIMES]))
FEATURES = torch.stack([biped.features(t) for t in TIMES])
TRANSITIONS = [
    Transition(biped.motion(t, t + 1, GRID_SIZE), biped.motion(t + 1, t, GRID_SIZE))
    for t in TIMES[:-1]
]


def worst_distances(xy):
    """Return how far each point (K,) ever is from each foot (2,)."""
    return torch.cdist(xy, FEET).amax(dim=0)


@pytest.mark.parametrize("seed", [0, 1])
def test_each_foot_keeps_a_point_of_its_own_only_with_the_flow(seed):
    tracks = discover_tracks(FEATURES, MASKS, TRANSITIONS, 8, seed)
    assert (worst_distances(tracks.xy).amin(dim=0) < 0.2).all()
    on_feet = worst_distances(tracks.xy).argmin(dim=0)
    assert tracks.confidence[:, on_feet].mean() > 0.5

    unlinked = discover_tracks(FEATURES, MASKS, [None] * len(TRANSITIONS), 8, seed)
    assert (worst_distances(unlinked.xy).amin(dim=0) > 0.2).any()


def test_a_frame_without_the_subject_has_no_confident_point():
    features, masks = FEATURES.clone(), MASKS.clone()
    features[0], masks[0] = FEATURES[0, :, :1, :1], False
    confidence = discover_tracks(features, masks, TRANSITIONS, 6, 0).confidence
    assert confidence[0].max() < 0.2 < confidence[1:].mean()


def test_one_tiny_mask_gives_all_points():
    masks = torch.zeros_like(MASKS[:1])
    masks[0, 10, 20] = True
    xy, confidence = discover_tracks(FEATURES[:1], masks, [], 5, 0)
    centre = torch.tensor(biped.cells(GRID_SIZE)[10, 20]).float()
    torch.testing.assert_close(xy, centre.expand(1, 5, 2), atol=0.03, rtol=0)
    assert ((confidence >= 0) & (confidence <= 1)).all()


def test_thin_legs_outweigh_a_trunk_of_several_times_their_area():
    weights = weigh_articulation(MASKS, FEATURES, [None] * len(TRANSITIONS))[0]
    parts = torch.tensor(biped.body(0, GRID_SIZE)[0])
    assert (parts == 1).sum() > 3 * (parts > 1).sum()
    assert weights[parts > 1].sum() > weights[parts == 1].sum()
    assert not weights[parts == 0].any()


def test_a_part_that_moves_in_front_of_the_body_counts_more_than_one_that_rests():
    weights = weigh_articulation(torch.ones_like(MASKS), FEATURES, TRANSITIONS)[0]
    parts, along = map(torch.tensor, biped.body(0, GRID_SIZE))
    assert weights[along > 0.8].mean() > 5 * weights[parts == 1].mean()


def test_the_skeleton_follows_the_legs_although_the_feet_are_nearer_to_each_other():
    hips = torch.tensor(biped.HIPS).float().expand_as(FEET)
    xy = torch.cat([hips, FEET], dim=1)
    assert (FEET[:, 0] - FEET[:, 1]).norm(dim=-1).mean() < biped.LEG_LENGTH
    assert find_skeleton(xy, torch.ones(xy.shape[:2]), MASKS) == [(0, 1), (0, 2), (1, 3)]
