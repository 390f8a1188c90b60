"""Joints that belong to somebody else, among those of a stick figure."""

import numpy as np
import pytest

from tests.support.stick_figures import OTHER_SIDE, stand, wave
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.left_right import choose_sides
from zoo.tracking.inference.chain.one_person import drop_intruders, mend_bones
from zoo.tracking.people.anatomy import JOINTS, WRISTS


def with_scores(xy):
    return np.concatenate((xy, np.full_like(xy[..., :1], 0.9)), axis=-1).astype(np.float32)


def test_a_wrist_on_another_body_is_put_back_and_marked_as_unsure():
    points = with_scores(wave())[:, None]
    points[7:9, 0, WRISTS[0], 0] -= 80
    mend_bones(points, JOINTS, 25, [])
    np.testing.assert_allclose(points[:, 0, :, :2], wave(), atol=1)
    assert np.argwhere(points[:, 0, :, 2] < 0.5).tolist() == [[7, WRISTS[0]], [8, WRISTS[0]]]


@pytest.mark.parametrize(("is_seen_beside", "dropped"), [(True, [8, 9, 10]), (False, [])])
def test_somebody_who_passes_in_front_does_not_take_the_track(is_seen_beside, dropped):
    nearer = stand(metre=150)
    frames = [[nearer if t in (8, 9, 10) else stand()] for t in range(20)]
    if is_seen_beside:
        frames[7].append(nearer - (70, 0))
    peaks = with_scores(np.concatenate(frames))[:, :, None]
    counts, ones = np.array([len(each) for each in frames]), np.ones(len(peaks), np.float32)
    estimates = Estimates(counts=counts, scores=ones, sides=250 * ones, peaks=peaks)
    individuals = np.concatenate([np.arange(count) for count in counts])
    kept = drop_intruders(estimates, individuals, JOINTS, 25, [])
    assert estimates.frames[kept < 0].tolist() == dropped


def test_a_waver_who_is_misread_in_half_of_the_frames_faces_the_camera():
    pairs = [(5, 0), (4, 1), (3, 2), (11, 6), (10, 7), (9, 8)]  # left, right
    found = wave()
    found[:11] = found[:11, OTHER_SIDE]
    chosen = choose_sides(with_scores(found)[:, :, None], 250, pairs)
    np.testing.assert_allclose(chosen[..., :2], wave()[:, pairs], atol=1e-3)


def test_a_clip_without_anybody_has_no_intruder():
    none = np.empty(0, np.float32)
    peaks = np.empty((0, len(JOINTS), 1, 3), np.float32)
    estimates = Estimates(counts=np.zeros(5, int), scores=none, sides=none, peaks=peaks)
    assert drop_intruders(estimates, np.empty(0, int), JOINTS, 25, []).tolist() == []
