"""Finders on generated footage, against the masks and the camera that it was drawn with."""

import contextlib

import cv2
import numpy as np
import pytest

from components.data.media.frame_cache import FrameCache
from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from components.data.motion.windows import box_centers, draw_mask, follow_boxes
from registry.build import protocol_mismatch
from registry.errors import MissingWeightsError
from registry.protocols import SubjectFinder
from registry.subject_selection import Selection
from registry.subjects import Mask, Prompt, Subjects, SubjectTrack
from tests.support.tiny.handheld import BLUE, ColourFinder, RedFinder, shot
from tests.support.tiny.recordings import animal, floor, search_frames, walk
from zoo.tracking.finders.subjects.find import find_subjects, locate_subject
from zoo.tracking.parts.detectors.auto import Auto
from zoo.tracking.parts.detectors.features import Features
from zoo.tracking.parts.detectors.sam2 import Sam2

FPS = 20.0


@pytest.fixture
def small_views(monkeypatch):
    """The subject is 40 to 80 pixels long, so optical flow needs no more pixels than these."""
    monkeypatch.setattr("zoo.tracking.finders.subjects.propagation.VIEW_SIZE", 64)
    monkeypatch.setattr("zoo.tracking.finders.subjects.keyframes.FLOW_SIZE", 160)


def find(frames, finder=None, subject=None):
    selection = Selection({1: [Prompt.parse(subject)]} if subject else {})
    with search_frames(frames, FPS, selection=selection) as recording:
        return find_subjects(finder or Auto(moving=ColourFinder()), recording)


def ious(found, masks):
    """The IoU in each frame of a track."""
    result = []
    for track in found.tracks:
        for t, mask in zip(track.frames, track.masks, strict=True):
            size = masks[t].shape[::-1]
            drawn = draw_mask(mask, (0, 0, *size), size)
            result.append((drawn & masks[t]).sum() / (drawn | masks[t]).sum())
    return np.array(result)


def other_shot(**options):
    frames, masks = shot(**options)
    light = np.linspace(1.15, 0.35, frames[0].shape[1])[:, None]  # it falls from one side
    frames = [
        np.where(m[..., None], f, (light * f).astype(np.uint8)) for f, m in zip(frames, masks)
    ]
    return [frame[::-1, ::-1].copy() for frame in frames], [mask[::-1, ::-1] for mask in masks]


@pytest.mark.parametrize(
    "options",
    [
        {},
        pytest.param({"size": (96, 160)}, marks=pytest.mark.slow),
        pytest.param({"still": True, "pan": 3}, marks=pytest.mark.slow),
    ],
    ids=["pan", "upright", "still subject"],
)
def test_masks_and_crops_follow_the_subject(options):
    frames, masks = shot(**options)
    found = find(frames)
    [track] = found.tracks
    assert (track.frames, found.doubt) == (range(12), "")
    assert found.notes == ["the camera moves, so the recording has no static background."]
    assert ious(found, masks).min() > 0.8
    centres = [np.argwhere(mask).mean(axis=0)[::-1] for mask in masks]
    assert np.abs(box_centers(track.crops) - centres).max() < 6


@pytest.mark.slow
@pytest.mark.usefixtures("small_views")
def test_the_crop_grows_with_a_zoom():
    frames, masks = shot(40, pan=0, zoom=0.025)
    [track] = find(frames).tracks
    lengths = np.array([mask.any(axis=0).sum() for mask in masks])
    assert lengths[-1] > 1.9 * lengths[0]
    assert track.crops[:, 2] / lengths == pytest.approx(1.25, abs=0.25)


@pytest.mark.slow
@pytest.mark.usefixtures("small_views")
def test_a_cut_ends_a_track():
    frames, masks = (a + b for a, b in zip(shot(9), other_shot(length=8)))
    found = find(frames)
    assert [track.frames for track in found.tracks] == [range(9), range(9, 17)]
    assert "a new shot begins at frame 9." in found.notes
    assert ious(found, masks).min() > 0.8


@pytest.mark.slow
@pytest.mark.usefixtures("small_views")
def test_the_frames_without_the_subject_are_left_out_and_named():
    frames, masks = shot(41, pan=2, present={*range(9), *range(32, 41)})
    found = find(frames)
    assert [track.frames for track in found.tracks] == [range(9), range(32, 41)]
    assert found.notes[-2].endswith("they are left out: frames 9-31.")
    assert found.notes[-1].code == "subject_may_differ"
    assert ious(found, masks).min() > 0.8


def test_a_pan_without_a_subject_says_so_and_how_to_point():
    found = find(shot(12, present=())[0])
    assert not found.tracks
    assert "no subject stands out" in found.notes[-1]
    assert "--subject X,Y" in found.notes[-1]


@pytest.mark.slow
@pytest.mark.parametrize("as_box", [False, True])
@pytest.mark.usefixtures("small_views")
def test_the_user_chooses_between_two(as_box):
    frames, walker = shot(bystander=True, pan=3)
    bystander = [(frame == BLUE).all(axis=-1) for frame in frames]
    left, top, width, height = cv2.boundingRect(bystander[5].astype(np.uint8))
    subject = f"{left},{top},{width},{height}@5" if as_box else f"{left + 12},{top + 12}@5"
    assert ious(find(frames), walker).min() > 0.8
    assert ious(find(frames, subject=subject), bystander).mean() > 0.75


@pytest.mark.slow
def test_photographs_of_any_size_are_cropped_one_by_one():
    pairs = [shot(1), other_shot(length=1, size=(120, 140)), shot(1, (200, 100), still=True)]
    frames, masks = ([pair[i][0] for pair in pairs] for i in (0, 1))
    found = find(frames)
    assert len(ious(found, masks)) == 3
    assert ious(found, masks).min() > 0.8


def test_the_camera_is_measured_from_frame_to_frame():
    frames = [cv2.resize(frame, None, fx=3, fy=3) for frame in shot(5)[0]]
    with search_frames(frames, FPS) as recording:
        steps = analyze(recording).camera_steps
    assert analyze(recording).camera.moves
    assert np.isnan(steps[0]).all()
    moved = [cv2.perspectiveTransform(np.array([[[200.0, 50.0]]]), step) for step in steps[1:]]
    assert np.abs(np.array(moved) - (200 - 3 * 4, 50)).max() < 0.5


def test_a_finder_may_give_its_argument_any_name():
    class Named:
        def find(self, footage):
            return Subjects()

    class Unnamed:
        def find(self):
            return Subjects()

    assert not protocol_mismatch(Named, SubjectFinder)
    assert "must be find(recording)" in protocol_mismatch(Unnamed, SubjectFinder)


def test_a_finder_gets_one_frame_for_each_image_within_its_region(tmp_path):
    frames = np.random.default_rng(0).integers(0, 256, (4, 40, 60, 3), np.uint8)
    for t, frame in enumerate(frames):
        cv2.imwrite(str(tmp_path / f"{t}.png"), frame[..., ::-1])
    (tmp_path / "1.png").write_bytes(b"damaged")
    whole = Recording(tmp_path)
    errors = []
    with contextlib.closing(FrameCache()) as cache:
        view = whole.cached(cache, errors.append).transformed(lambda frame: frame[5:25, 10:40])
        next(iter(view))  # a pass that stops early must not leave the cache short
        for _ in range(2):
            np.testing.assert_array_equal(list(view), frames[[0, 2, 2, 3], 5:25, 10:40])
    assert (view.num_frames, view.size_of(3), len(errors)) == (4, (30, 20), 1)
    np.testing.assert_array_equal(view.read(3), frames[3, 5:25, 10:40])
    np.testing.assert_array_equal(list(whole.head(1)), frames[:1])


class Unwanted:
    def find(self, recording):
        raise AssertionError("a static camera needs no network")


def test_a_moving_subject_before_a_static_camera_needs_no_network():
    scene = floor()
    frames = [animal(scene, *walk(2 * t)) for t in range(24)]
    found = find(frames, Auto(moving=Unwanted()))
    assert (found.finder, found.has_rough_masks, found.notes) == ("detectors/motion", True, [])
    assert ious(found, [frame[..., 0] < 60 for frame in frames]).min() > 0.85


def test_a_subject_that_stands_still_before_a_static_camera_is_found():
    frames, masks = shot(5, pan=0, still=True)
    assert ious(find(frames), masks).min() > 0.8


@pytest.mark.parametrize(
    ("subject", "message"),
    [
        ("80", "no point and no box"),
        ("1,2,0,4", "a width of 0"),
        ("1,2,3,-4", "a height of -4"),
        ("nan,2", "no point and no box"),
        ("80,48@-1", "no point and no box"),
        ("160,48", "outside the frame of 160 x 96"),
        ("80,48@3", "the last frame is 2"),
    ],
)
def test_a_wrong_prompt_is_explained(subject, message):
    with pytest.raises(ValueError, match=message):
        find(shot(3)[0], subject=subject)


@pytest.mark.parametrize(
    ("track", "message"),
    [
        ({"start": 1, "boxes": np.ones((3, 4))}, "frames 1 to 3, but the recording has 3"),
        ({"start": 0, "boxes": np.ones((3, 2))}, r"must be \(T, 4\)"),
        ({"start": 0, "boxes": np.ones((3, 4)), "masks": [Mask(np.ones((2, 2)))]}, "1 masks for 3"),
    ],
)
def test_a_wrong_answer_names_the_finder(track, message):
    class Wrong:
        def find(self, recording):
            return Subjects(tracks=[SubjectTrack(**track)])

    with pytest.raises(ValueError, match=f"Wrong: .*{message}"):
        find(shot(3)[0], Wrong())


@pytest.mark.slow
def test_dinov2_finds_the_subject_and_sam_draws_it(monkeypatch):
    monkeypatch.setattr("zoo.tracking.parts.detectors.features.NUM_PATCHES", 240)
    monkeypatch.setattr("zoo.tracking.finders.subjects.outlines.NUM_CLOSE_PATCHES", 100)
    frames, masks = shot(3, (256, 160), pan=6)
    found = find(frames, Sam2(input_size=192))
    assert ious(found, masks).min() > 0.8


def test_a_finder_without_its_weights_is_not_replaced(tmp_path):
    finder = Auto(moving=Features(weights=str(tmp_path / "absent.safetensors")))
    with pytest.raises(MissingWeightsError, match=r"absent\.safetensors.*--finder motion"):
        find(shot(6)[0], finder)


def test_a_picture_goes_to_the_finder_that_was_configured_for_its_video():
    finder = Auto(moving=RedFinder())
    finder.moving.colour = BLUE
    found = find(shot(6, bystander=True)[0], finder)
    picture = np.zeros((100, 100, 3), np.uint8)
    picture[10:20, 30:70] = BLUE
    assert locate_subject(finder, found, picture) == (30, 10, 40, 10)


def test_a_subject_that_enters_fits_into_its_crops():
    boxes = np.tile((0.0, 0, 40, 200), (20, 1))
    boxes[:2, 2:] = (2, 12), (10, 60)
    assert (follow_boxes(boxes, FPS, 1.25)[:, 3] >= 200).all()


@pytest.mark.slow
@pytest.mark.parametrize("has_rig", [False, True])
def test_the_belt_of_a_treadmill_is_no_pan(has_rig, monkeypatch):
    # as in a long recording, whose distant frames cannot be aligned
    monkeypatch.setattr("components.data.motion.analysis.camera_motion", lambda frames: 0.0)
    noise = np.random.default_rng(0).integers(30, 55, (40, 100, 1), np.uint8).repeat(3, axis=2)
    belt = cv2.resize(noise, None, fx=4, fy=4, interpolation=cv2.INTER_NEAREST)
    frames = [belt[:, 5 * t :][:, :240].copy() for t in range(16)]
    for frame in frames if has_rig else ():
        frame[20:30] = 220
    with search_frames(frames, FPS) as recording:
        assert analyze(recording).camera.moves != has_rig


@pytest.mark.slow
def test_a_slow_pan_is_noticed_in_a_long_recording():
    noise = np.random.default_rng(0).integers(0, 256, (24, 700, 3), np.uint8)
    world = cv2.resize(noise, None, fx=4, fy=4)
    frames = [world[:, t : t + 320] for t in range(2400)]
    with search_frames(frames, FPS) as recording:
        assert analyze(recording).camera.moves


@pytest.mark.parametrize(
    ("subject", "is_missed"),
    [("80,48", False), ("55,30,50,36", False), ("20,20", True), ("96,40,50,50", True)],
)
def test_a_subject_that_is_not_the_one_pointed_at_gets_a_warning(subject, is_missed):
    finder = RedFinder()
    finder.follows_prompt = True
    notes = find(shot(2)[0], finder, subject).notes
    assert any("is not where you pointed" in note for note in notes) == is_missed
