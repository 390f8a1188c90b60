"""The subject stays the one that a user has chosen, or that a model has learned."""

import json

import cv2
import numpy as np
import pytest

import registry
import zoo
from components.data.media.recording import Recording
from components.data.motion.windows import box_centers
from components.data.store.reader import FrameStore
from registry.subject_selection import add_learned, divide_selection
from registry.subjects import UNKNOWN, Mask
from tests.support.tiny.handheld import BLUE, RED, prepare, write_frames
from tests.zoo.tracking.finders.subjects.test_tracked import (
    DOG,
    LABELS,
    OWNER,
    SIZE,
    codes,
    find,
    scene,
    stand_ins,  # noqa: F401
    worst_iou,
)
from zoo.cli import main
from zoo.drawing.subject_windows import SubjectWindows
from zoo.models.preprocess import Preprocess
from zoo.tracking.finders.networks.object_detector import Detection
from zoo.tracking.finders.subjects.keyframes import Keyframe
from zoo.tracking.finders.subjects.survey import Survey
from zoo.tracking.inference.crops.cropping import Cropping
from zoo.tracking.parts.detectors.features import Features
from zoo.tracking.parts.detectors.motion import Motion
from zoo.tracking.parts.detectors.tracked import Tracked

pytestmark = pytest.mark.usefixtures("stand_ins")

GREEN = 20, 220, 30
GIANT = BLUE, 40, lambda t: 170 + t
PUPPY = RED, 9, lambda t: 40 + 2 * t


def places(found):
    """Return the mean x of each track."""
    return [np.nanmean(box_centers(track.boxes)[:, 0]) for track in found.tracks]


def after_cut(first, second):
    """Return the frames of two scenes, of which the second has another background."""
    noise = np.random.default_rng(0).integers(120, 250, (6, 12), np.uint8)
    wall = cv2.resize(noise, SIZE, interpolation=cv2.INTER_NEAREST)[..., None]
    return first + [np.where(np.ptp(f, axis=-1, keepdims=True) > 100, f, wall) for f in second]


@pytest.mark.parametrize("pan", [4, 0])
@pytest.mark.parametrize(
    ("subject", "colours"), [("dog", [RED]), ("person", [BLUE]), ("dog;person", [RED, BLUE])]
)
def test_a_class_chooses_even_a_small_subject(subject, colours, pan):
    frames = scene(GIANT, PUPPY, pan=pan)
    for track, colour in zip(find(frames, subject).tracks, colours, strict=True):
        assert (track.frames, track.label) == (range(8), LABELS[colour])
        assert worst_iou(track, frames, colour) > 0.6


def test_a_class_is_one_subject_in_all_shots(monkeypatch):
    # The numbers of the second shot need a closer look at the motion than `stand_ins` takes.
    monkeypatch.setattr("zoo.tracking.finders.subjects.keyframes.FLOW_SIZE", 160)
    monkeypatch.setattr("components.data.motion.camera.NUM_SHIFT_FRAMES", 20)
    frames = after_cut(scene(DOG, OWNER), scene((BLUE, 30, GIANT[2]), (RED, 14, PUPPY[2])))
    tracks = find(frames, "dog").tracks
    assert [(each.subject, each.candidate.number) for each in tracks] == [(1, 1), (1, 2)]
    assert all(worst_iou(track, frames, RED) > 0.7 for track in tracks)


@pytest.mark.parametrize(
    ("subject", "finder", "message"),
    [
        ("dgo", Tracked, "no class 'dgo'. Did you mean 'dog'"),
        ("cat", Tracked, "class 'cat'; found: dog, person"),
        ("dog;2", Tracked, "not both"),
        ("dog", Motion, "knows no classes"),
        ("dog", Features, "knows no classes"),
    ],
)
def test_a_class_that_cannot_be_taken_is_refused(subject, finder, message):
    with pytest.raises(ValueError, match=message):
        find(scene(DOG, OWNER), subject, finder())


def test_a_misspelt_class_can_be_corrected(tmp_path, capsys):
    clip = write_frames(tmp_path / "clip", scene(DOG, OWNER))
    command = ["prepare", "video", str(clip), "--out", str(tmp_path / "set"), "--subject"]
    assert main([*command, "persn"]) == 2
    assert "Did you mean 'person'" in capsys.readouterr().err
    assert main([*command, "cat"]) == 2
    assert main([*command, "clip:person"]) == 0


def test_each_recording_gets_its_own_class(tmp_path):
    first, second = divide_selection("a:cat;dog", [tmp_path / "a.mp4", tmp_path / "b.mp4"])
    assert (first.labels, second.labels) == (("cat",), ("dog",))


class Boxes:
    """A detector that sees the same objects in every image."""

    def __init__(self, **boxes):
        self.boxes = boxes

    def detect(self, image, window):
        return [Detection(box, label, 1.0, 1.0) for label, box in self.boxes.items()]


@pytest.mark.parametrize(
    ("person", "dog", "first"),
    [
        ((90, 0, 50, 100), (20, 70, 40, 30), "dog"),  # legs
        ((80, 30, 90, 90), (20, 30, 40, 60), "dog"),  # a spectator's back
        ((180, 10, 60, 100), (100, 40, 40, 40), "dog"),  # at the side
        ((90, 10, 50, 100), (20, 70, 40, 30), "person"),  # both are whole
        ((70, 10, 100, 110), (20, 30, 25, 25), "person"),  # a speaker before a bystander
        ((50, 0, 140, 120), (10, 30, 30, 40), "person"),  # a close-up
    ],
)
def test_a_whole_subject_goes_before_one_that_the_border_cuts(person, dog, first):
    image = cv2.imencode(".jpg", np.zeros((*SIZE[::-1], 3), np.uint8))[1]
    survey = Survey(Boxes(person=person, dog=dog), lambda *_: [None], lambda *_: 1.0)
    assert survey.find_candidates([Keyframe(0, range(1), SIZE, image)])[0].label == first


@pytest.mark.parametrize(
    ("neighbour_x", "first"),
    [(135, "person"), (90, UNKNOWN), (210, UNKNOWN)],  # a group, passengers, and a bystander
)
def test_a_group_that_stands_out_is_not_taken_for_one_object(neighbour_x, first):
    image = cv2.imencode(".jpg", np.zeros((*SIZE[::-1], 3), np.uint8))[1]
    moving = np.zeros(SIZE[::-1], np.uint8)
    moving[:10] = 255  # a parked car, as the camera passes
    detector = Boxes(person=(65, 20, 20, 75), dog=(neighbour_x, 60, 20, 20))
    cue = Mask(np.full((8, 8), 255, np.uint8), (60, 0, 100, 100))
    survey = Survey(detector, lambda *_: [cue], lambda *_: 1.0)
    keyframe = Keyframe(0, range(1), SIZE, image, moving=moving)
    assert survey.find_candidates([keyframe])[0].label == first


def leaves(t):
    return 215 if t < 12 else None


def comes(t):
    return 25 if t >= 16 else None


@pytest.mark.parametrize("subject", ["201,46,28,28", "215,60", "2", "all", "dog"])
def test_a_chosen_subject_is_found_again_elsewhere(subject, monkeypatch):
    monkeypatch.setattr(
        "zoo.tracking.finders.subjects.routing._has_one_background", lambda _: False
    )
    bodies = (RED, 14, leaves), (RED, 14, comes), (BLUE, 24, lambda t: 120)
    frames = scene(*bodies, length=32)
    found = find(frames, subject)
    *others, before, after = found.tracks
    assert [each.frames for each in others] == [range(32)] * (subject == "all")
    assert (before.start, after.frames.stop, len(after.boxes) >= 12) == (0, 32, True)
    assert worst_iou(after, frames, RED) > 0.7


@pytest.mark.parametrize(
    "other",
    [
        (GREEN, 14, comes),  # of the same class, but with other looks
        (RED, 14, lambda t: 25),  # looks the same, but was seen beside it
    ],
)
def test_no_other_individual_replaces_a_chosen_subject(other, monkeypatch):
    monkeypatch.setitem(LABELS, GREEN, "dog")
    found = find(scene((RED, 14, leaves), other, length=32), "215,60")
    assert places(found) == pytest.approx([215], abs=3)
    [warning] = [note for note in found.notes if note.code == "chosen_subject_lost"]
    assert warning.severity == "warning"
    assert "-31" in warning
    assert "HEIGHT@FRAME" in warning


def test_a_lost_subject_of_no_known_class_gets_the_advice():
    found = find(scene((GREEN, 14, leaves), (GREEN, 14, comes), length=32), "201,46,28,28")
    assert "chosen_subject_lost" in codes(found)


def test_a_subject_that_is_always_there_gets_no_warning():
    assert not [n for n in find(scene(DOG, OWNER), "190,60").notes if n.severity == "warning"]


@pytest.mark.parametrize("frame", [0, 8])
def test_a_shot_without_a_place_takes_the_class_of_the_chosen_subject(frame):
    frames = after_cut(scene(DOG, OWNER), scene(DOG, OWNER))
    found = find(frames, f"190,60@{frame}")
    assert [track.label for track in found.tracks] == ["person", "person"]


TWINS = DOG, (RED, *OWNER[1:])
STRANGE = DOG, (GREEN, *OWNER[1:])
SMALL = (BLUE, 14, lambda t: 220 - 6 * t), (RED, 10, lambda t: 20 + 6 * t)


@pytest.mark.parametrize(
    ("bodies", "pan", "labels", "choice", "x", "warning"),
    [
        ((DOG, OWNER), 4, ["person"], "2", 186, None),
        ((GIANT, PUPPY), 4, ["dog"], "", 47, None),
        ((DOG, OWNER), 4, ["dog", "person"], "", 77, None),
        (SMALL, 0, ["dog"], "", 41, None),
        ((DOG,), 4, ["person"], "", 77, "unlearned_subject"),
        (SMALL[1:], 0, ["person"], "", 41, "unlearned_subject"),
        (STRANGE, 4, ["object"], "190,60@0", 77, "unlearned_subject"),
        (TWINS, 4, ["dog"], "2", 77, "unclear_subject"),
        ((DOG, PUPPY[:2] + OWNER[2:]), 4, ["dog"], "190,60@0", 77, "unclear_subject"),
        (SMALL[1:], 0, [], "2", 41, "unclear_subject"),
        (TWINS, 4, ["dog"], "", 77, None),
    ],
)
def test_a_learned_subject_is_taken_or_missed_aloud(bodies, pan, labels, choice, x, warning):
    found = find(scene(*bodies, pan=pan), add_learned(None, labels, choice))
    assert places(found) == pytest.approx([x], abs=6)
    assert codes(found) & {"unlearned_subject", "unclear_subject"} == {warning} - {None}


def test_the_user_overrules_what_a_model_has_learned():
    found = find(scene(DOG, OWNER), add_learned("1", ["person"], "2"))
    assert [track.label for track in found.tracks] == ["dog"]
    assert "unlearned_subject" not in codes(found)


@pytest.mark.parametrize(
    ("options", "subject"),
    [
        ((), {"classes": ["dog"]}),
        (("--subject", "person"), {"classes": ["person"]}),
        (("--subject", "all"), {"classes": ["dog", "person"]}),
        (("--subject", "2"), {"classes": ["person"], "choice": "2"}),
        (("--subject", "174,44,32,32"), {"classes": ["person"], "choice": "174,44,32,32@0"}),
        (("--finder", "features"), None),
    ],
)
def test_a_set_records_its_subject(tmp_path, options, subject):
    root = prepare(write_frames(tmp_path / "clip", scene(DOG, OWNER)), *options)
    assert FrameStore(root, 8).describe_framing().get("subject") == subject


def test_an_earlier_model_leaves_the_choice_alone_and_can_be_told_a_class():
    preprocess = Preprocess(32, finder={"type": "detectors/motion"})
    assert [preprocess.choose_subject(each) for each in (None, "2")] == [None, "2"]
    assert preprocess.choose_finder(None, "2") is None
    assert preprocess.choose_finder(None, "clip:dog") == {"type": "detectors/tracked"}


def test_windows_leave_out_a_damaged_image_of_a_folder(tmp_path):
    clip = write_frames(tmp_path / "clip", scene(DOG, OWNER))
    files = sorted(clip.iterdir())
    files[2].write_bytes(b"no image")
    cropping = Cropping({"type": "detectors/tracked"}, None, None, 1.5, 32, 32, "cpu")
    recording = Recording(clip)
    windows = SubjectWindows(recording, cropping)
    assert len(list(recording)) == len(files) - 1
    assert windows.window(2)[2] > 0


def test_a_drawing_takes_the_learned_subject_in_the_video_and_in_the_picture(tmp_path):
    clip = write_frames(tmp_path / "clip", scene(DOG, OWNER))
    subject = Preprocess(32, subject={"classes": ["person"]}).choose_subject(None)
    cropping = Cropping({"type": "detectors/tracked"}, subject, None, 1.5, 32, 32, "cpu")
    windows = SubjectWindows(Recording(clip), cropping)
    [picture] = scene((RED, 30, lambda t: 150), (BLUE, 16, lambda t: 40), length=1)
    assert box_centers(windows.window(0))[0] == pytest.approx(190, abs=6)
    assert box_centers(windows.find(picture).window)[0] == pytest.approx(40, abs=6)


@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries", "short_verdicts")
@pytest.mark.filterwarnings("ignore:.*unlike those")
def test_a_run_and_its_package_predict_the_subject_that_they_have_learned(tmp_path):
    clip = write_frames(tmp_path / "clip", scene(DOG, OWNER, length=12))
    root = prepare(clip, "--subject", "2")
    encoder = dict(type="encoders/light_unet", num_landmarks=3, width=4, levels=1)
    bottleneck = dict(type="bottlenecks/gaussian")
    config = dict(
        model=dict(type="pipelines/detector", encoder=encoder, bottleneck=bottleneck),
        losses=dict(own=dict(type="losses/concentration")),
        data=dict(train=dict(type="datasets/frames", root=str(root), image_size=32)),
        train=dict(iterations=1, batch_size=2, lr=0.01, panels_every=0),
    )
    run, package = tmp_path / "run", tmp_path / "package"
    registry.train(config, run)
    assert main(["publish", str(run), "--license", "mit", "--dry-run", "--out", str(package)]) == 0
    stored = json.loads((package / "config.json").read_text("utf-8"))["preprocess"]["subject"]
    assert stored == {"classes": ["person"], "choice": "2"}
    for model in (run, f"dir:{package}"):
        assert zoo.predict(model, clip, crop=True).xy[0, ..., 0].mean() == pytest.approx(
            190, abs=20
        )
    assert zoo.predict(run, clip, subject="dog").xy[0, ..., 0].mean() == pytest.approx(70, abs=20)
