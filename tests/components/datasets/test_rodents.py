"""The generated rodents, compared with their own pixels and with the anatomy of a mouse."""

import cv2
import numpy as np
import pytest

from components.data.formats.csv_tables import read_table
from components.data.media.frame_iterators import iter_video_frames
from components.datasets.rodents import Rodents, write_clip
from tests.support.cases import for_each

SNOUT, LEFT_EAR, RIGHT_EAR, NECK, TRUNK, TAIL_BASE = range(6)


@pytest.fixture(scope="module")
def crops():
    rodents = Rodents(clips=60, body_length=(0.4, 0.4), animals=(1, 3))
    return [rodents.render(index) for index in range(len(rodents))]


def at(image, xy):
    x, y = np.rint(xy).astype(int).T
    return image[y, x]


@pytest.mark.slow
def test_visible_points_lie_on_their_animal(crops):
    for frame in crops:
        for animal, (xy, visible) in enumerate(zip(frame.xy, frame.visible)):
            distance = cv2.distanceTransform(
                np.uint8(frame.identities != animal + 1), cv2.DIST_L2, 3
            )
            assert (at(distance, xy[:6][visible[:6]]) < 1.5).all()
    on_tail = [
        at(cv2.dilate(frame.identities, None), frame.xy[0, 6:9][frame.visible[0, 6:9]]) > 0
        for frame in crops
    ]
    assert np.concatenate(on_tail).mean() > 0.9  # some tails are too faint for the mask


def test_a_trunk_is_hidden_only_outside_the_image_or_under_another_animal(crops):
    num_covered = 0
    for frame in crops:
        for animal, (xy, visible) in enumerate(zip(frame.xy, frame.visible)):
            is_inside = (np.abs(xy - 63.5) < 64).all(axis=1)
            assert not visible[~is_inside].any()
            for point in (NECK, TRUNK):
                if is_inside[point]:
                    assert visible[point] == (at(frame.identities, xy[point]) == animal + 1)
                    num_covered += not visible[point]
    assert num_covered


@pytest.mark.slow
def test_the_left_ear_is_left_of_the_heading():
    rodents = Rodents(
        clips=150, body_length=(0.3, 0.3), points=("trunk", "neck", "left_ear", "right_ear")
    )
    trunk, neck, left, right = np.stack([rodents.keypoints(i) for i in range(150)], axis=1)
    ahead, leftwards = neck - trunk, left - right
    # for an animal that heads up the image, (0, -1), left is (-1, 0)
    is_left = ahead[:, 1] * leftwards[:, 0] - ahead[:, 0] * leftwards[:, 1] > 0
    assert is_left.mean() > 0.95  # the chest of a rearing animal may lean back over its trunk
    assert rodents.flip_pairs == ((2, 3),)
    assert set(rodents.edges) == {(2, 1), (3, 1), (1, 0)}


def test_animals_have_the_size_and_proportions_of_a_rodent(crops):
    xy = np.stack([frame.xy[0] for frame in crops]) / (0.4 * 128)
    lengths = np.linalg.norm(xy[:, SNOUT] - xy[:, TAIL_BASE], axis=1)
    assert 0.85 < np.median(lengths) < 1.05
    assert lengths.min() < 0.7 < 1.1 < lengths.max()  # hunched and stretched
    tails = np.linalg.norm(np.diff(xy[:, TAIL_BASE:], axis=1), axis=2).sum(axis=1)
    assert 0.55 < tails.min() < tails.max() < 1.2
    assert 0.15 < np.median(np.linalg.norm(xy[:, LEFT_EAR] - xy[:, RIGHT_EAR], axis=1)) < 0.3


@for_each(("coat", "floor", "sign"), [("black", "plain", -1), ("white", "dark", 1)])
def test_the_mask_is_where_the_image_shows_the_coat(coat, floor, sign):
    rodents = Rodents(clips=12, image_size=64, animals=(1, 1), coat=coat, floor=floor)
    offsets = []
    for index in range(len(rodents)):
        item = rodents.sample(index, np.random.default_rng(0))
        grey, mask = item["target"].mean(axis=2), item["mask"]
        assert at(mask, (item["keypoints"][TRUNK] + 1) * 32 - 0.5)
        shifts = [(x, y) for x in range(-3, 4) for y in range(-3, 4)]
        match = [sign * grey[np.roll(mask, shift, (1, 0)) > 0].mean() for shift in shifts]
        offsets.append(shifts[np.argmax(match)])
    assert np.median(np.abs(offsets), axis=0).tolist() == [0, 0]


def test_a_frame_depends_only_on_seed_split_and_index():
    options = {"image_size": 32, "clips": 2, "frames_per_clip": 3}
    forwards, backwards = Rodents(**options), Rodents(**options)
    images = [forwards.image(index) for index in range(6)]
    for index in reversed(range(6)):
        assert np.array_equal(backwards.image(index), images[index])
    for other in (Rodents(**options, seed=1), Rodents(**options, split="test")):
        assert not np.array_equal(other.image(0), images[0])


def test_animals_walk_head_first_and_pause():
    rodents = Rodents(
        view="frame", clips=1, frames_per_clip=500, body_length=(0.1, 0.1), points=("trunk", "neck")
    )
    trunk, neck = np.stack([rodents.keypoints(i) for i in range(0, 500, 2)], axis=1) / 0.2
    steps = np.diff(trunk, axis=0)
    speed = 15 * np.linalg.norm(steps, axis=1)  # in body lengths per second
    assert speed.min() < 0.1 < 1.5 < speed.max() < 4
    assert (steps * (neck - trunk)[1:]).sum(axis=1)[speed > 1].min() > 0


def test_a_written_clip_shows_the_animals_where_its_labels_say(tmp_path):
    video, table = tmp_path / "rats.mp4", tmp_path / "points.csv"
    options = {"size": (192, 128), "body_length": 40, "coat": "white", "floor": "dark"}
    xy = write_clip(video, table, frames=21, animals=2, label_every=10, **options)
    frames, labels = list(iter_video_frames(video)), read_table(table)
    assert [frame.shape for frame in frames] == [(128, 192, 3)] * 21
    assert labels.files == tuple(f"rats/{t:06d}" for t in (0, 0, 10, 10, 20, 20))
    is_placed = labels.visible > 0
    assert is_placed.mean() > 0.7
    assert np.allclose(labels.xy[is_placed], np.concatenate(xy[::10])[is_placed], atol=0.01)
    for frame, points in zip(frames, xy):
        assert (at(frame[..., 0], points[:, TRUNK]) > np.median(frame[..., 0]) + 40).all()


@for_each(
    ("options", "message"),
    [
        ({"coat": "green"}, "coat must be one of black"),
        ({"view": "side"}, "view must be one of crop, frame"),
        ({"animals": (2, 1)}, r"animals must be \(min, max\)"),
        ({"body_length": (40, 80)}, "body_length must be"),
        ({"points": ("nose",)}, "no keypoint 'nose'"),
        ({"points": ()}, "points must be different names"),
        ({"image_size": 4}, "image_size must be at least 16"),
    ],
)
def test_wrong_arguments_are_named(options, message):
    with pytest.raises(ValueError, match=message):
        Rodents(**options)


@for_each("options", [{"size": (65, 64)}, {"frames": 0}, {"animals": 0}, {"body_length": 0.5}])
def test_a_refused_clip_leaves_no_file(options, tmp_path):
    with pytest.raises(ValueError, match="datasets/rodents"):
        write_clip(tmp_path / "a.mp4", tmp_path / "a.csv", **{"body_length": 20, **options})
    assert not list(tmp_path.iterdir())


def test_apparatus_changes_the_image_and_the_head_but_not_the_body():
    plain, rig = (Rodents(apparatus=each, seed=2) for each in (False, True))
    for index in range(8):
        # relative to the neck, since a crop is centred on all points
        one, other = (
            xy[:, 3:] - xy[:, 3:4] for xy in (plain.render(index).xy, rig.render(index).xy)
        )
        np.testing.assert_allclose(one, other, atol=1e-3)
    assert not np.array_equal(plain.render(0).xy[:, 0], rig.render(0).xy[:, 0])
    assert not np.array_equal(plain.image(0), rig.image(0))


def test_an_absent_animal_is_neither_drawn_nor_labelled(tmp_path):
    video, labels = tmp_path / "clip.mp4", tmp_path / "labels.csv"
    looks = {"size": (160, 128), "body_length": 40, "coat": "white", "floor": "dark"}
    xy = write_clip(video, labels, frames=3, absent=[range(1, 2)], **looks)
    assert np.isnan(xy).all(axis=(1, 2, 3)).tolist() == [False, True, False]
    assert read_table(labels).has_points.sum() == 2
    x, y = xy[0, 0, 4].round().astype(int)
    before, without, _ = (image[y, x].mean() for image in iter_video_frames(video))
    assert before > without + 30
