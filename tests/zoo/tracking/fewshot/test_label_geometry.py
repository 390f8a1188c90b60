"""What `fit` reads from the labels: whether to mirror images, and which frames to hold out."""

import numpy as np
import pytest

from components.data.formats.mirror_symmetry import infer_mirroring
from zoo.tracking.fewshot.evaluation.cross_validation import choose_folds, folds_by_recording
from zoo.tracking.training.labels.label_table import among

SIDE_VIEW = [0.5 - 0.4j, 0.2 - 0.1j, -0.5 - 0.1j, 0.2 + 0.5j, -0.4 + 0.5j]
TOP_VIEW = [-0.5j, -0.2 - 0.3j, 0.2 - 0.3j, 0.1j, 0.5j]
LINE = [-0.6, -0.2, 0.2, 0.6]


def poses(shape, *, rotated=False, both_ways=False):
    rng = np.random.default_rng(0)
    points = np.array(shape) + 0.02 * rng.normal(size=(10, len(shape), 2)) @ (1, 1j)
    if rotated:
        points *= np.exp(2j * np.pi * rng.random((10, 1)))
    if both_ways:
        points[::2] = -points[::2].conj()
    return np.stack((points.real, points.imag), axis=-1)


@pytest.mark.parametrize(
    ("names", "labels", "upright", "expected"),
    [
        ("nose withers tail hand foot", poses(SIDE_VIEW, both_ways=True), True, ()),
        ("nose withers tail hand foot", poses(SIDE_VIEW), True, None),  # a treadmill
        ("p0 p1 p2 p3", poses(LINE, rotated=True), False, ()),  # a worm
        ("p0 p1 p2 p3", poses(LINE), True, None),  # its ends must not change places
        ("nose ear1 ear2 back1 back2", poses(TOP_VIEW, rotated=True), False, ((1, 2),)),
        ("nose ear_a ear_b back tail", poses(TOP_VIEW, rotated=True), False, ((1, 2),)),
        ("nose EAR_LEFT EAR_RIGHT back tail", poses(TOP_VIEW), True, ((1, 2),)),
        ("nose ear eye back tail", poses(TOP_VIEW, rotated=True), False, None),
        ("nose left_eye back tail", poses(LINE, rotated=True), False, None),
    ],
)
def test_mirroring_without_sides_in_the_names(names, labels, upright, expected):
    assert infer_mirroring(names.split(), labels, upright=upright) == expected


def test_folds_split_no_recording():
    assert folds_by_recording("aaaabbbccd").tolist() == [0, 0, 0, 0, 1, 1, 1, 2, 2, 2]
    assert folds_by_recording("aaabb").tolist() == [0, 0, 0, 1, 1]
    assert folds_by_recording("aaaaaaaaab") is None  # one label would have to teach all the others
    assert folds_by_recording("aaaa") is None


def test_labels_that_the_initial_model_knows_are_never_held_out():
    is_new = np.array([False, False, True, True, True])
    folds, by_recording = choose_folds("aabcd", is_new)
    assert (folds.tolist(), by_recording) == ([-1, -1, 0, 1, 2], True)
    assert not choose_folds("abbcd", is_new)[1]  # it has seen the recording b


def test_a_frame_is_known_whether_it_was_learned_whole_or_as_a_crop():
    crops = ["day/1/a/1/a.png", "day/1/b/2/b.png", "clip/000007/1/000007"]
    assert among(crops, ["day/1/a.png", "clip/000007", "day/2/b.png"]) == {crops[0], crops[2]}
    assert among(["day/1/a.png", "day/1/c.png"], crops) == {"day/1/a.png"}
