"""The default finder on generated footage: its teachers know colours, and its student learns."""

import contextlib
import json
import pickle
import sqlite3
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.data.motion.windows import draw_mask
from components.data.store.reader import FrameStore
from registry import load_config
from registry.subject_selection import add_learned, parse_selection
from registry.subjects import Prompt
from tests.support.tiny.handheld import BLUE, RED
from tests.support.tiny.recordings import search_frames
from tests.support.tiny.students import FPS, RADIUS, SIZE, disc, draw, iou, save_clip, small_student
from tests.zoo.tracking.finders.subjects.test_chosen_subject import TWINS, scene
from tests.zoo.tracking.finders.subjects.test_tracked import (
    ColourSegmenter,
    stand_ins,  # noqa: F401
)
from zoo.tracking.finders.students import rounds
from zoo.tracking.finders.students.following import SubjectDetection
from zoo.tracking.finders.students.lessons import Lessons
from zoo.tracking.finders.subjects.find import find_subjects
from zoo.tracking.finders.subjects.keyframes import read_chosen
from zoo.tracking.parts.detectors import student as student_module
from zoo.tracking.parts.detectors.student import Student
from zoo.tracking.parts.detectors.tracked import Tracked

pytestmark = pytest.mark.usefixtures("stand_ins")

LENGTH = 60
HIDDEN = range(24, 38)
BOX = "12,42,37,37"


def path(t):
    """The animal walks, is gone for more than a second, and comes back elsewhere."""
    return None if t in HIDDEN else (30 + t, 60) if t < HIDDEN.start else (250 - t, 40)


@pytest.fixture(scope="module")
def frames():
    return draw(path, LENGTH, other=lambda t: (120, 90), pan=2)


@pytest.fixture(scope="module")
def options(tmp_path_factory):
    file = tmp_path_factory.mktemp("student") / "round.json"
    schedule = (0, 0.2), (4, 1), (25, 1), (40, 0.1)
    short = {**small_student(1, 40), "train.lr_factors": schedule, "train.batch_size": 4}
    file.write_text(json.dumps(load_config("subject_student", short)))
    return {"min_seconds": 2, "config": str(file), "frames_per_round": 6, "max_rounds": 2}


@pytest.fixture
def asked(monkeypatch):
    """The images that the segmenter has been given."""
    images, follow = [], ColourSegmenter.follow
    monkeypatch.setattr(ColourSegmenter, "follow", lambda *a: images.append(a[1]) or follow(*a))
    return images


def find(frames, finder, subject=None):
    with search_frames(frames, FPS, selection=parse_selection(subject)) as recording:
        return find_subjects(finder, recording)


def notes(found):
    return {note.code: note for note in found.notes}


def read_masks(found):
    masks = np.zeros((LENGTH, *SIZE[::-1]), bool)
    for track in found.tracks:
        for t, mask in zip(track.frames, track.masks):
            masks[t] = mask is not None and draw_mask(mask, (0, 0, *SIZE), SIZE)
    return masks


def assert_on_the_animal(masks):
    seen = [t for t in range(LENGTH) if path(t)]
    assert min(iou(masks[t], disc(path(t))) for t in seen) > 0.7
    assert not masks[HIDDEN].any()


@pytest.mark.slow
@pytest.mark.parametrize("subject", [BOX, "dog"])
def test_the_student_keeps_to_the_chosen_subject_after_its_return(frames, options, subject):
    found = find(frames, Student(**options), subject)
    assert found.finder == "detectors/student"
    assert_on_the_animal(read_masks(found))
    assert {track.label for track in found.tracks} == {"dog"}
    assert notes(found)["student_taught"].values["count"] <= 9 + 6


@pytest.mark.slow
@pytest.mark.parametrize("mode", [torch.no_grad, torch.inference_mode])
def test_a_caller_that_only_predicts_gets_a_student_too(frames, options, mode):
    with mode():
        found = find(frames[:30], Student(**{**options, "max_rounds": 1}), BOX)
    assert found.finder == "detectors/student"


@pytest.mark.slow
def test_a_learned_subject_that_has_a_twin_is_doubted(options):
    frames = scene(*TWINS)
    finder = Student(**{**options, "max_rounds": 1, "min_seconds": 0.1})
    found = find(frames, finder, add_learned(None, ["dog"], "2"))
    assert found.finder == "detectors/student"
    assert "unclear_subject" in notes(found)


@pytest.mark.exhaustive
def test_a_longer_recording_costs_the_teacher_no_more_frames(frames, options, monkeypatch):
    monkeypatch.setattr(student_module, "MAX_KEYFRAMES", 24)
    visible = frames[: HIDDEN.start]
    counts = []
    for repeats in (2, 8):
        found = find(repeats * (visible + visible[::-1]), Student(**options), BOX)
        counts.append(notes(found)["student_taught"].values["count"])
        assert sum(len(track.frames) for track in found.tracks) == 2 * repeats * len(visible)
    assert counts == [9 + 6] * 2


def test_a_short_recording_gets_the_answer_of_tracked(frames):
    short = frames[:12]
    found, expected = find(short, Student(), BOX), find(short, Tracked(), BOX)
    assert (found.finder, found.notes) == ("detectors/tracked", expected.notes)
    np.testing.assert_array_equal(read_masks(found), read_masks(expected))


def test_several_subjects_are_left_to_tracked_aloud(frames, capsys):
    found = find(frames[:12], Student(min_seconds=0.5), "all")
    assert found.finder == "detectors/tracked"
    assert "only one subject" in notes(found)["student_unavailable"]
    assert "only one subject" in capsys.readouterr().err


@pytest.mark.usefixtures("offline")
def test_a_student_without_its_weights_is_not_replaced(frames):
    with pytest.raises(ValueError, match=r"hf download timm/mobilenetv4.*--finder motion"):
        find(frames[:12], Student(min_seconds=0.5), BOX)


@pytest.mark.slow
def test_a_student_that_learns_nothing_leaves_the_recording_to_tracked(frames, options, tmp_path):
    file = tmp_path / "round.json"
    file.write_text(json.dumps(load_config("subject_student", small_student(1, 1))))
    found = find(frames[:30], Student(**{**options, "config": str(file)}), BOX)
    assert found.finder == "detectors/tracked"
    assert "unsure" in notes(found)["student_unavailable"]
    assert iou(read_masks(found)[10], disc(path(10))) > 0.8


def detection(center, radius=RADIUS, presence=1.0):
    """What a student reports of a disc."""
    mask = cv2.circle(np.zeros(SIZE[::-1], np.uint8), center, radius, 1, -1)
    return SubjectDetection(
        (0, 0, *SIZE), mask > 0, cv2.boundingRect(mask), np.zeros((1, 3)), presence
    )


def give_lessons(frames, detections, count, others=(), detected=()):
    """Return the course after a box in frame 0 and one round, with a student that is scripted."""
    with search_frames(frames, FPS) as recording:
        keyframes = read_chosen(recording, range(len(frames)), ())
    lessons = Lessons(keyframes, 1, ColourSegmenter, lambda keyframe: detected)
    lessons.assess = lambda observer: detections
    lessons.begin([Prompt(detections[0].box, 0)], 1)
    list(lessons.give(SimpleNamespace(list_candidates=lambda image: others), count))
    return lessons.course


def test_lessons_begin_where_the_student_is_sure_and_lead_where_it_is_not(frames):
    detections = {t: detection(path(t)) for t in range(12)}
    detections |= {t: detection((120, 90), presence=0.5) for t in range(18, 24)}  # somebody else
    course = give_lessons(frames[:24], detections, 8)
    assert course.taught[:5] == [0, 11, 12, 13, 14]
    assert (len(course.asked), max(course.asked)) == (1 + 8, 14)
    for t, example in zip(course.taught, course.examples):
        assert iou(example.decode()[..., 3] > 127, disc(path(t))) > 0.8


@pytest.mark.parametrize(
    ("colour", "radius", "is_taught"),
    [(RED, RADIUS, True), (BLUE, RADIUS, False), (RED, 48, False)],
)
def test_a_sure_student_is_only_taught_what_agrees_with_the_choice(colour, radius, is_taught):
    frames = draw(lambda t: (30, 60) if t < 4 else None, 12)
    for frame in frames[6:]:
        cv2.circle(frame, (170, 60), radius, colour, -1)
    detections = {t: detection((30, 60)) for t in range(4)}
    detections |= {t: detection((170, 60), radius) for t in range(6, 12)}
    assert (max(give_lessons(frames, detections, 10).taught) >= 6) == is_taught


def test_a_subject_that_approaches_by_degrees_is_taught_at_any_size():
    radii = range(12, 56, 4)
    frames = draw(lambda t: None, len(radii))
    for frame, radius in zip(frames, radii):
        cv2.circle(frame, (120, 60), radius, RED, -1)
    detections = {t: detection((120, 60), radius) for t, radius in enumerate(radii)}
    assert len(radii) - 1 in give_lessons(frames, detections, 2).taught


def test_what_is_seen_beside_the_subject_becomes_its_rival():
    frames = draw(lambda t: (30, 60), 3, other=lambda t: (120, 90))
    own, other, detected = detection((30, 60)), detection((120, 90)), (180, 10, 30, 30)
    course = give_lessons(
        frames, dict.fromkeys(range(3), own), 1, [own, other], [own.box, detected]
    )
    rivals = [[tuple(box) for box in example.rivals] for example in course.examples]
    assert rivals == [[detected], [detected, other.box]]


@pytest.mark.slow
def test_an_interrupted_prepare_keeps_its_lessons(frames, options, asked, tmp_path, monkeypatch):
    clip = save_clip(tmp_path / "clip.mp4", frames)
    finder = {"type": "detectors/student", **options}
    run, trained = rounds._run, []

    def stop_in_second_round(cfg, folder, device):
        trained.append(folder.name)
        if len(trained) == 2:
            raise KeyboardInterrupt
        run(cfg, folder, device)

    monkeypatch.setattr(rounds, "_run", stop_in_second_round)
    with pytest.raises(KeyboardInterrupt):
        zoo.prepare(clip, tmp_path / "set", subject=BOX, finder=finder)
    asked.clear()
    data = zoo.prepare(clip, tmp_path / "set", subject=BOX, finder=finder)
    assert not asked
    assert trained == ["round_0", "round_1", "round_1"]
    assert_on_the_animal(np.asarray(data.read_masks())[:, 0])
    assert not (data.folder / ".unfinished").exists()


@pytest.mark.parametrize(("release", "expected"), [("0.9.0", Tracked), (None, Student)])
def test_an_existing_set_keeps_its_finder(frames, tmp_path, monkeypatch, release, expected):
    first, second = (save_clip(tmp_path / f"{name}.mp4", frames[:8]) for name in "ab")
    data = zoo.prepare(first, tmp_path / "set")
    if release:
        with (
            contextlib.closing(sqlite3.connect(data.folder / "frames.sqlite")) as database,
            database,
        ):
            database.execute("UPDATE about SET value = ? WHERE key = 'release'", [f'"{release}"'])
    finders = []
    for kind in (Tracked, Student):

        def find(self, recording, search=kind.find):
            finders.append(type(self))
            return search(self, recording)

        monkeypatch.setattr(kind, "find", find)
    zoo.prepare([first, second], data)
    assert finders == [expected]
    assert FrameStore(data.folder).describe_finder() == {"finder": {"type": "detectors/tracked"}}


def test_a_keyframe_survives_pickling(frames):
    with search_frames(frames[:3], FPS) as recording:
        [keyframe] = read_chosen(recording, {2}, with_motion=())
    copy = pickle.loads(pickle.dumps(keyframe))
    assert (copy.number, copy.size) == (2, SIZE)
