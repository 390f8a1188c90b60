"""Stick figures of known builds, which drive each other."""

import numpy as np
import pytest
import torch

from registry.contract import Landmarks
from registry.findings import KeypointZooWarning
from tests.support.stick_figures import OTHER_SIDE, SIDE, stand, walk, wave
from zoo.drawing.bodies.driving import ClipDriver, ClipJoints, retarget_clip
from zoo.tracking.people.anatomy import (
    ANKLES,
    ELBOWS,
    HIPS,
    KNEES,
    NECK,
    SHOULDERS,
    WRISTS,
)
from zoo.tracking.people.skeleton import fit_skeleton

OWN = stand()
LEGS = [*KNEES, *ANKLES]


def make_pose(xy):
    score = torch.ones(1, len(xy))
    extra = {"confidence": score, "half_size": torch.full((1, 2), SIDE / 2)}
    extra |= {"facing": torch.tensor([[0.0, 1.0]]), "depths": torch.zeros(1, 12)}
    return Landmarks(xy=torch.tensor(2 * xy / SIDE - 1).float()[None], score=score, extra=extra)


def to_pixels(poses):
    return (poses.xy.numpy() + 1) * SIDE / 2


def drive(xy, own=OWN, absolute=False, **options):
    clip = ClipJoints(np.array(xy), (SIDE, SIDE), **options)
    return to_pixels(retarget_clip(make_pose(own), clip, absolute))


def measure(xy, starts, ends):
    return np.linalg.norm(xy[..., ends, :] - xy[..., starts, :], axis=-1)


@pytest.mark.parametrize(("own_legs", "legs"), [(1, 0.6), (0.6, 1.2)])
def test_a_person_keeps_their_build_and_ground_under_a_driver_of_another(own_legs, legs):
    own, clip = stand(legs=own_legs), wave(legs=legs, metre=60, at=(90, 150))
    moved = drive(clip, own)
    np.testing.assert_allclose(moved[:, LEGS], np.tile(own[LEGS], (len(clip), 1, 1)), atol=1.5)
    np.testing.assert_allclose(moved, wave(legs=own_legs), atol=3)


def test_a_bow_shortens_the_trunk_and_nothing_else():
    moved = drive([stand(trunk=share) for share in np.linspace(0.1, 1, 12)])
    for pair in ((HIPS, ANKLES), (SHOULDERS[:1], SHOULDERS[1:]), (SHOULDERS, ELBOWS)):
        np.testing.assert_allclose(measure(moved, *pair) / measure(OWN, *pair), 1, atol=0.05)
    trunks = measure(moved, HIPS[:1], [NECK])[:, 0] / measure(OWN, HIPS[:1], [NECK])
    assert 0.4 < trunks[0] < 0.6 < 0.95 < trunks[-1]


def test_a_camera_that_pans_and_zooms_does_not_move_the_person():
    clip = wave()
    zooms = np.linspace(0.6, 1.4, len(clip))[:, None, None]
    filmed = zooms * clip + np.outer(np.arange(len(clip)), (5, 0))[:, None]
    np.testing.assert_allclose(drive(filmed), clip, atol=3)
    np.testing.assert_allclose(fit_skeleton(filmed, 25).sizes / zooms[:, 0, 0], 100, rtol=0.08)


def test_a_walker_travels_as_far_if_the_camera_follows():
    clip = walk()
    steps = np.diff(clip[:, NECK], axis=0)
    camera = np.concatenate((np.tile(np.eye(2), (len(steps), 1, 1)), -steps[..., None]), axis=2)
    moved = drive(clip)
    np.testing.assert_allclose(drive(clip - clip[:, [NECK]] + 200, camera=camera), moved, atol=1)
    assert np.ptp(moved[:, NECK, 0]) == pytest.approx(np.ptp(clip[:, NECK, 0]), rel=0.1)
    np.testing.assert_allclose(moved[:, ANKLES, 1].max(axis=1), OWN[ANKLES[0], 1], atol=3)
    home = drive(clip, home_frame=0)[0, ANKLES, 0].mean()
    assert home == pytest.approx(OWN[NECK, 0], abs=2)


def test_a_jump_leaves_the_ground():
    heights = 30 * np.sin(np.linspace(-np.pi, 2 * np.pi, 31)).clip(0)
    moved = drive([stand(metre=50) - (0, height / 2) for height in heights])
    np.testing.assert_allclose(OWN[NECK, 1] - moved[[0, 15, 30], NECK, 1], (0, 30, 0), atol=3)


def test_a_driver_who_is_seen_from_behind_crosses_no_limbs():
    np.testing.assert_allclose(drive(wave()[:, OTHER_SIDE]), wave(), atol=3)


def test_the_place_is_the_drivers_in_the_own_scene_or_on_request():
    clip = wave(metre=60, at=(90, 150))
    np.testing.assert_allclose(drive(clip, is_own_scene=True), clip, atol=0.01)
    np.testing.assert_allclose(drive(clip, absolute=True), clip, atol=3)
    child = drive(wave(legs=0.5), is_own_scene=True)  # somebody else in the same room
    np.testing.assert_allclose(measure(child, HIPS, ANKLES), 85, atol=2)


def test_a_joint_that_is_lost_for_a_while_follows_from_the_frames_around():
    clip = wave()
    clip[8:11, WRISTS] = np.nan
    clip[14] = np.nan
    np.testing.assert_allclose(drive(clip), wave(), atol=4)


def test_a_driver_of_frames_bridges_one_without_a_person():
    clip = wave()

    class Finder:
        def follow(self, frame, last):
            number = int(frame[0, 0, 0, 0])
            return None if number == 3 else make_pose(clip[number])

    frames = torch.arange(8.0)[:, None, None, None].expand(-1, 3, SIDE, SIDE)
    with pytest.warns(KeypointZooWarning, match="no person is found in some frames"):
        poses = ClipDriver(Finder(), make_pose(OWN), absolute=False)(frames)
    np.testing.assert_allclose(to_pixels(poses), clip[:8], atol=3)


def test_a_walker_who_enters_late_still_travels():
    clip = np.concatenate((np.full((40, 15, 2), np.nan), walk()))
    assert np.ptp(drive(clip)[:, NECK, 0]) == pytest.approx(120, rel=0.1)


def test_a_handstand_rests_on_the_ground():
    [moved] = drive([SIDE - stand(arms=3.0)])
    assert moved[WRISTS, 1].max() == pytest.approx(OWN[ANKLES[0], 1], abs=3)


def test_in_the_own_scene_a_limb_that_the_clip_never_shows_stays_as_it_is():
    clip = np.array([stand()] * 3)
    clip[:, [*ELBOWS, *WRISTS]] = np.nan
    np.testing.assert_allclose(drive(clip, is_own_scene=True), [stand()] * 3, atol=0.01)


@pytest.mark.parametrize(
    ("below_elbows", "count", "hangs"), [(10, 10, True), (200, 10, False), (10, 1, False)]
)
def test_a_lost_hand_hangs_down_only_if_it_can_have_left_the_frame(below_elbows, count, hangs):
    clip = np.array([stand(arms=2.6)] * 14)
    clip[2 : 2 + count, WRISTS] = np.nan
    size = SIDE, clip[0, ELBOWS, 1].max() + below_elbows
    xy = to_pixels(retarget_clip(make_pose(OWN), ClipJoints(clip, size)))
    sideways = np.abs(xy[:, WRISTS, 0] - xy[:, ELBOWS, 0])
    np.testing.assert_allclose(sideways[2], 0 if hangs else sideways[0], atol=0.5)
    assert sideways[0].min() > 10


def test_a_person_is_not_mirrored_between_two_batches():
    side_view = walk()
    side_view[..., 0] = side_view[:, [NECK], 0]
    side_view[:, KNEES, 0] += 12  # they bend to the right
    clip = np.concatenate((side_view[:10], *[side_view * (-1, 1) + (SIDE, 0)] * 2))
    own = make_pose(side_view[0])
    own.extra["facing"][0] = torch.tensor([1.0, 0.0])

    class Finder:
        def follow(self, frame, last):
            return make_pose(clip[int(frame[0, 0, 0, 0])])

    frames = torch.arange(float(len(clip)))[:, None, None, None].expand(-1, 3, SIDE, SIDE)
    drive_on = ClipDriver(Finder(), own, absolute=False)
    flags = {bool(drive_on(batch).extra["mirrored"][0]) for batch in frames.split(10)}
    halves = (ClipJoints(each, (SIDE, SIDE)) for each in (clip[:10], clip))
    assert len({bool(retarget_clip(own, each).extra["mirrored"][0]) for each in halves}) == 2
    assert len(flags) == 1


def test_a_head_stays_in_the_picture_when_the_person_straightens_up_or_jumps():
    own = stand(stride=0.6)
    own[:, 1] -= own[:, 1].min() - 4
    jump = np.array([stand()] * 25)
    jump[8:17, :, 1] -= 50 * np.hanning(9)[:, None]
    xy = drive(jump, own)
    assert xy[..., 1].min() > 2
    np.testing.assert_allclose(xy[0, ANKLES, 1], own[ANKLES, 1], atol=1)
    legs, trunks = measure(xy, HIPS, ANKLES).mean(), np.ptp(xy[0, [NECK, HIPS[0]], 1])
    assert legs / trunks == pytest.approx(0.85 / 0.55, rel=0.03)
