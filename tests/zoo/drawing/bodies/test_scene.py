"""What the pixels around a stick figure say: the scene, the background, and what it carries."""

import cv2
import numpy as np
import pytest
import torch

from tests.support.stick_figures import SIDE, stand, walk, wave
from zoo.drawing.bodies.belongings import find_belongings, find_skirt
from zoo.drawing.bodies.part_maps import Parts
from zoo.drawing.bodies.scene import survey_scene
from zoo.drawing.parts.decoders.cutouts import Cutouts
from zoo.drawing.patterns import continue_pattern
from zoo.drawing.repeated_frames import skip_repeats
from zoo.tracking.people.anatomy import HANDS, KNEES, PARTS, SHINS, THIGHS, WRISTS


def make_wall(seed):
    noise = np.random.default_rng(seed).integers(0, 256, (40, 40, 3), np.uint8)
    return cv2.resize(noise, (SIDE, SIDE), interpolation=cv2.INTER_CUBIC)


def draw_parts(xy):
    parts = np.zeros((len(PARTS), SIDE, SIDE), np.float32)
    for index, (part, each) in enumerate(zip(PARTS, parts)):
        ends = (xy[12], xy[2:4].mean(axis=0)) if index == 0 else xy[[part.start, part.end]]
        cv2.line(each, *np.rint(ends).astype(int).tolist(), 1.0, 30 if index == 0 else 9)
    return parts


def draw(xy, wall, colour=(200, 30, 30)):
    return np.where(draw_parts(xy).any(axis=0)[..., None], np.uint8(colour), wall)


@pytest.mark.parametrize(
    ("seed", "colour", "is_own"),
    [(0, (200, 30, 30), True), (1, (200, 30, 30), False), (0, (30, 30, 200), False)],
)
def test_a_scene_is_the_pictures_own_only_with_its_place_and_person(seed, colour, is_own):
    clip = wave()[::4]
    frames = [draw(xy, make_wall(seed), colour) for xy in clip]
    assert survey_scene(frames, clip, draw(stand(), make_wall(0)), stand()).is_own_scene is is_own


def test_the_errors_of_joints_do_not_move_a_person_who_keeps_still():
    picture = draw(stand(), make_wall(0))
    found = stand() + np.random.default_rng(0).uniform(-3, 3, (4, 15, 2))
    np.testing.assert_allclose(
        survey_scene([picture] * 4, found, picture, stand()).xy - stand(), 0, atol=0.3
    )


def test_a_joint_that_only_one_side_has_stays_with_its_pixels():
    picture, own, found = draw(stand(), make_wall(0)), stand(), np.array([stand()] * 2)
    own[WRISTS[0]] = found[:, WRISTS[1]] = np.nan
    xy = survey_scene([picture] * 2, found, picture, own).xy
    np.testing.assert_allclose(xy, [own] * 2, atol=0.3)


@pytest.mark.parametrize("is_given", [False, True])
def test_legs_whose_pixels_stay_do_not_cross_unless_the_user_says_so(is_given):
    true = np.concatenate((wave()[::3], walk()[3:6]))
    frames, found = [draw(xy, make_wall(1)) for xy in true], true.copy()
    found[[0, 2, 3, 6], KNEES[0]] = true[0, KNEES[1]]
    xy = survey_scene(frames, found, draw(stand(), make_wall(0)), stand(), is_given).xy
    np.testing.assert_allclose(xy, found if is_given else true)


def test_dark_legs_before_a_dark_wall_walk_on():
    frames = [draw(xy, np.full((SIDE, SIDE, 3), 45, np.uint8), (20,) * 3) for xy in walk()]
    xy = survey_scene(frames, walk(), draw(stand(), make_wall(0)), stand()).xy
    np.testing.assert_allclose(xy, walk())


def test_a_half_transparent_part_keeps_its_colour():
    black_on_white = torch.full((1, 4, 16, 16), 0.5)
    masks = torch.zeros(1, len(PARTS), 16, 16)
    masks[:, 0] = 1
    parts = Parts(masks, masks, torch.eye(2, 3)[None])
    trunk = Cutouts().encode(black_on_white, parts)[1][0][0].pixels[0]
    np.testing.assert_allclose(trunk[:4, 8, 8], (0, 0, 0, 0.5), atol=1e-3)


def test_the_camera_is_followed_by_the_background():
    frames = [draw(stand(), np.roll(make_wall(0), 6 * t, axis=1)) for t in range(3)]
    camera = survey_scene(frames, np.array([stand()] * 3), frames[0], stand()).camera
    np.testing.assert_allclose(camera @ (200, 300, 1), [(206, 300)] * 2, atol=1)


def test_stripes_go_on_behind_a_person():
    stripes = (torch.arange(120) // 6 % 2).float().expand(1, 3, 120, 120)
    hole = torch.zeros(1, 1, 120, 120)
    hole[..., 20:100, 45:75] = 1
    grey = torch.full_like(stripes, 0.5)
    filled = continue_pattern(stripes.lerp(grey, hole), hole, grey)
    assert (filled - stripes)[..., 20:100, 45:75].abs().mean() < 0.05


def test_a_shoe_and_a_ball_join_their_limbs_and_a_loose_ball_does_not():
    xy, image = stand(arms=1.2), np.full((SIDE, SIDE, 3), 0.7, np.float32)
    shown = draw_parts(xy)
    centers = np.rint([xy[0] + (-5, 7), xy[WRISTS[1]] + (11, 0), (330, 120)]).astype(int).tolist()
    for center in centers:
        cv2.circle(image, center, 7, (0.1, 0.1, 0.6), -1)
    image[shown.any(axis=0)] = 0.2
    found = find_belongings(shown, image, xy, 100, np.ones((SIDE, SIDE), bool))
    owners = [np.flatnonzero(found[:, y, x]).tolist() for x, y in centers]
    assert owners == [[SHINS[0]], [HANDS[1]], []]


@pytest.mark.parametrize("has_skirt", [True, False])
def test_a_skirt_is_told_from_trousers(has_skirt):
    xy, image = stand(), np.full((SIDE, SIDE, 3), 0.7, np.float32)
    shown = draw_parts(xy)
    image[shown.any(axis=0)] = 0.3
    if has_skirt:
        shown[THIGHS[0], 255:290, 180:220], image[255:290, 180:220] = 1, (0.9, 0.1, 0.1)
    skirt = find_skirt(shown, image, xy, 100)
    assert (skirt is not None and skirt[270, 200] > 0.5 > skirt[320, 190]) == has_skirt


def test_frames_that_a_faster_rate_has_repeated_are_no_pauses():
    frames = torch.from_numpy(np.array([draw(xy, make_wall(0)) for xy in wave()[:10:2]]))
    frames = frames.movedim(-1, 1) / 255
    numbers, times = skip_repeats(frames[[0, 1, 1, 2, 3, 3, 4]], np.arange(7.0), least=2)
    assert (numbers, times.tolist()) == ([0, 1, 3, 4, 6], [0, 1.5, 3, 4.5, 6])
    assert skip_repeats(frames[[0, 1, 2, 3, 3]], np.arange(5.0), least=2)[0] == [0, 1, 2, 3]
    resting = frames[[0, 1, 2, 3, 4, 4, 4, 4, 4]]
    assert skip_repeats(resting, np.arange(9.0), least=2)[0] == list(range(9))


@pytest.mark.parametrize(("colour", "is_held"), [(1.0, True), (0.5, False)])
def test_a_ball_before_the_body_is_held_and_a_gap_is_not(colour, is_held):
    xy, image = stand(), np.full((SIDE, SIDE, 3), 0.5, np.float32)
    x, y = np.rint(xy[WRISTS[0]]).astype(int).tolist()
    image[: y - 45] = 1.0  # a white wall further away
    shown = draw_parts(xy)
    cv2.circle(shown[0], (x + 12, y), 14, 1.0, -1)
    image[shown.any(axis=0)] = 0.2
    for each in shown:
        cv2.circle(each, (x + 12, y), 8, 0.0, -1)
    cv2.circle(image, (x + 12, y), 8, (colour,) * 3, -1)
    found = find_belongings(shown, image, xy, 100, np.ones((SIDE, SIDE), bool))
    assert found[HANDS[0], y, x + 12] == is_held
