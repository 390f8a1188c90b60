"""The default finder on generated footage, with stand-ins for its networks that know colours."""

import contextlib
import json
import sqlite3
from dataclasses import replace

import cv2
import numpy as np
import pytest
from PIL import Image

import registry
import zoo
from components.data.motion.windows import box_centers, draw_mask
from components.data.store.contact_sheets import TILE_SIZE
from components.data.store.reader import FrameStore
from registry.errors import MissingWeightsError
from registry.subject_selection import divide_selection, parse_selection
from registry.subjects import Mask
from tests.support.pretrained import hub_file_or_skip
from tests.support.tiny.handheld import BLUE, RED, ColourBackbone, RedFinder, prepare, write_frames
from tests.support.tiny.recordings import floor, search_frames
from zoo.cli import main
from zoo.tracking.finders.networks import object_detector
from zoo.tracking.finders.networks.object_detector import Detection
from zoo.tracking.finders.subjects import keyframes, propagation
from zoo.tracking.finders.subjects.find import find_subjects
from zoo.tracking.parts.detectors.features import Features
from zoo.tracking.parts.detectors.mask_files import MaskFiles
from zoo.tracking.parts.detectors.motion import Motion
from zoo.tracking.parts.detectors.sam2 import SAM2_TINY
from zoo.tracking.parts.detectors.tracked import DETR, Tracked

SIZE = (240, 120)
FPS = 12.0
LABELS = {RED: "dog", BLUE: "person"}
WHOLE = (0, 0, *SIZE)


def scene(*bodies, length=8, pan=4):
    """Return frames with discs, each a colour, a radius and a function of time that gives x."""
    world = floor(SIZE[0] + pan * length, SIZE[1])
    frames = [world[:, pan * t : pan * t + SIZE[0]].copy() for t in range(length)]
    for t, frame in enumerate(frames):
        for colour, radius, path in bodies:
            if path(t) is not None:
                cv2.circle(frame, (path(t), 60), radius, colour, -1)
    return frames


def pixels_of(image, colour):
    colour = np.array(colour, float)
    return cv2.inRange(image, colour - 49, colour + 49) > 0


class ColourDetector:
    def detect(self, image, window):
        found = []
        for colour, label in LABELS.items():
            rows = cv2.connectedComponentsWithStats(pixels_of(image, colour).astype(np.uint8))[2]
            found += [
                Detection(tuple(r[:4]), label, 1.0, 1.0) for r in rows[1:].tolist() if r[4] > 50
            ]
        return found


class ColourSegmenter:
    def start(self, image, corners, points):
        x, y = (np.mean(points or corners, axis=0) * image.shape[1::-1]).astype(int)
        self.colour = image[y, x]
        return self.follow(image, 0)

    def follow(self, image, step):
        return cv2.resize(np.where(pixels_of(image, self.colour), 9.0, -9.0), (64, 64))


def install_stand_ins(monkeypatch):
    monkeypatch.setattr(Tracked, "_detector", ColourDetector())
    monkeypatch.setattr(Tracked, "network", ColourSegmenter())
    monkeypatch.setattr(Features, "_backbone", ColourBackbone())


@pytest.fixture
def stand_ins(monkeypatch):
    install_stand_ins(monkeypatch)
    # The discs are small, so optical flow needs no more pixels than these.
    monkeypatch.setattr(propagation, "VIEW_SIZE", 64)
    monkeypatch.setattr(keyframes, "FLOW_SIZE", 120)
    # The camera stands or pans evenly, which a few frames show.
    monkeypatch.setattr("components.data.motion.camera.NUM_SHIFT_FRAMES", 2)


def find(frames, subject=None, finder=None):
    with search_frames(frames, FPS, selection=parse_selection(subject)) as recording:
        return find_subjects(finder or Tracked(), recording)


def worst_iou(track, frames, colour):
    drawn = np.stack([draw_mask(mask, WHOLE, SIZE) for mask in track.masks])
    truth = np.stack([pixels_of(frames[t], colour) for t in track.frames])
    return ((drawn & truth).sum(axis=(1, 2)) / (drawn | truth).sum(axis=(1, 2))).min()


def codes(found):
    return {getattr(note, "code", "") for note in found.notes}


DOG = RED, 24, lambda t: 70 + 2 * t
OWNER = BLUE, 16, lambda t: 190 - t


@pytest.mark.parametrize(
    ("subject", "colours"),
    [
        (None, [RED]),
        ("2", [BLUE]),
        ("all", [RED, BLUE]),
        ("190,60", [BLUE]),
        ("190,60;70,60", [BLUE, RED]),
        ("190,60;168,44,32,32@6", [BLUE]),
        ("2=190,60;70,60", [RED, BLUE]),
        ("2=190,60;1=82,60@6", [RED, BLUE]),
    ],
)
def test_the_chosen_subjects_are_taken(stand_ins, subject, colours):
    frames = scene(DOG, OWNER)
    found = find(frames, subject)
    assert not found.doubt
    for track, colour in zip(found.tracks, colours, strict=True):
        assert track.frames == range(len(frames))
        assert worst_iou(track, frames, colour) > 0.8


@pytest.mark.parametrize(
    ("subject", "message"),
    [
        ("3", "no subject 3; found: 1, 2"),
        ("0", "numbered from 1"),
        ("-1", "Give its number, all, a class such as dog, or X,Y"),
        ("0.5,0.4", "fractions"),
        ("2;70,60", "not both"),
        ("70,60;70,60@99", "last frame is 7"),
        ("70,60;700,60@3", "outside the frame"),
    ],
)
def test_a_slip_is_named(stand_ins, subject, message):
    with pytest.raises(ValueError, match=message):
        find(scene(DOG, OWNER), subject)


def test_a_chosen_subject_without_a_clip_is_named(stand_ins):
    glimpse = BLUE, 16, lambda t: 190 if t == 4 else None
    found = find(scene(DOG, glimpse), "all")
    notes = {note.code: note for note in found.notes}
    assert [track.subject for track in found.tracks] == [1]
    assert notes["several_subjects"].count("(taken)") == 1
    assert "looking like 'dog' (taken)" in notes["several_subjects"]
    assert notes["brief_subject"].values["number"] == 2


def test_numbers_choose_among_the_clips_of_motion_if_the_networks_find_none(stand_ins, monkeypatch):
    found = Motion.find
    monkeypatch.setattr(Motion, "find", lambda *both: replace(found(*both), doubt="it is odd"))
    monkeypatch.setattr(ColourDetector, "detect", lambda *_: [])
    monkeypatch.setattr(Features, "suggest", lambda self, frames, prompt: [None] * len(frames))
    bodies = (RED, 10, lambda t: 20 + 4 * t), (BLUE, 10, lambda t: 220 - 4 * t)
    frames = scene(*bodies, length=16, pan=0)
    _, second = find(frames).tracks
    [chosen] = find(frames, "2").tracks
    np.testing.assert_array_equal(chosen.crops, second.crops)


@pytest.mark.parametrize(("distance", "is_one"), [(15, True), (110, False)])
def test_all_says_if_it_has_found_only_one(distance, is_one):
    bodies = (RED, 10, lambda t: 20 + 6 * t), (BLUE, 10, lambda t: 20 + distance + 6 * t)
    frames = scene(*bodies, length=16, pan=0)
    assert ("only_one_subject" in codes(find(frames, "all", Motion()))) == is_one
    assert "only_one_subject" not in codes(find(frames, None, Motion()))


def test_a_sheet_shows_the_subjects_of_its_own_recording(stand_ins, tmp_path):
    clip = write_frames(tmp_path / "walk", scene(DOG, OWNER))
    write_frames(clip / "alone", scene(DOG))
    sheet = np.asarray(Image.open(prepare(clip) / "sheets/walk.png").convert("RGB"))
    tiles = np.split(sheet[-TILE_SIZE:, : 2 * TILE_SIZE], 2, axis=1)
    for tile, colour in zip(tiles, (RED, BLUE)):
        rows = np.nonzero(pixels_of(tile, colour))[0]
        assert len(rows) > TILE_SIZE**2 / 3
        assert np.percentile(rows, 1) > 16  # below the label


def test_each_recording_gets_its_own_subject(tmp_path):
    paths = [tmp_path / name for name in ("a.mp4", "b.mp4", "c.mp4")]
    first, second, third = divide_selection("a.mp4:5,6@2;b:2;all", paths)
    assert [(prompt.center, prompt.frame) for prompt in first.all_prompts] == [((5, 6), 2)]
    assert (second.numbers, second.takes_all, third.takes_all) == ((2,), False, True)
    with pytest.raises(ValueError, match="no recordings are called 'd'"):
        divide_selection("d:5,6", paths)


def test_a_subject_that_the_detector_does_not_know_is_found_by_the_cues(stand_ins):
    green = 20, 220, 30
    frames = scene((green, 24, DOG[2]))
    [track] = find(frames).tracks
    assert worst_iou(track, frames, green) > 0.8


@pytest.mark.slow
def test_a_track_does_not_pass_to_a_twin(stand_ins):
    frames = scene((RED, 24, lambda t: 170 + 6 * t), (RED, 14, lambda t: 30), length=40)
    [track] = find(frames, "170,60").tracks
    assert box_centers(track.boxes)[:, 0].min() > 160
    found = find(frames)
    assert [set(each.boxes[:, 0] > 100) for each in found.tracks] == [{True}, {False}]
    [note] = [each for each in found.notes if each.code == "subject_may_differ"]
    assert "give a box around it" in note


@pytest.mark.parametrize(("radius", "is_group"), [(18, True), (8, False)])
def test_a_mask_of_several_unknown_subjects_is_doubted(stand_ins, monkeypatch, radius, is_group):
    green = 20, 220, 30
    frames = scene((green, 24, lambda t: 100), (green, radius, lambda t: 150))
    group = Mask(np.ones((2, 2)), (60, 30, 112, 60))
    monkeypatch.setattr(Features, "suggest", lambda self, frames, prompt: [group] * len(frames))
    assert ("mask_in_pieces" in codes(find(frames))) == is_group


@pytest.mark.parametrize("finder", [Tracked, Features])
def test_frames_in_which_the_subject_is_hidden_are_listed(stand_ins, finder):
    frames = scene((RED, 24, lambda t: None if t in (5, 6, 7) else 100), length=13)
    [note] = [each for each in find(frames, None, finder()).notes if "briefly lost" in each]
    assert note.values["places"] == "frames 5-7"


@pytest.mark.parametrize("finder", [Tracked, Features])
@pytest.mark.parametrize(
    ("black", "kept"), [([16], range(16)), ([0], range(1, 17)), ([0, 1, 2, 16], range(3, 16))]
)
def test_black_frames_at_the_ends_cost_no_others(stand_ins, finder, black, kept):
    frames = scene(DOG, length=17)
    for t in black:
        frames[t][:] = 0
    [track] = find(frames, None, finder()).tracks
    assert track.frames == kept
    assert worst_iou(track, frames, RED) > 0.7


@pytest.mark.parametrize(
    ("box", "doubt"), [("60,50,20,20", "far beyond"), ("20,5,110,110", "fills little")]
)
def test_a_mask_that_contradicts_the_box_is_doubted(box, doubt):
    finder = type("Deaf", (RedFinder,), {"follows_prompt": True})()
    assert doubt in find(scene(DOG), box, finder).doubt


@pytest.mark.parametrize("finder", [Tracked, Features])
def test_a_small_fast_subject_is_one_track(stand_ins, finder):
    [track] = find(scene((RED, 10, lambda t: 20 + 22 * t), length=9), None, finder()).tracks
    assert track.frames == range(9)


def test_corrected_labels_go_to_the_stored_crops(stand_ins, tmp_path, monkeypatch):
    clip, labels = write_frames(tmp_path / "clip", scene(DOG)), tmp_path / "labels.csv"
    labels.write_text("file,nose_x,nose_y\n002.png,70,60\n")
    before = FrameStore(prepare(clip, "--set", f"annotations={labels}")).points(0, 2)[0]
    monkeypatch.setattr(Tracked, "find", lambda self, recording: pytest.fail("it searches again"))
    labels.write_text("file,nose_x,nose_y\n002.png,76,60\n")
    store = FrameStore(prepare(clip, "--set", f"annotations={labels}"))
    shift = (store.points(0, 2)[0] - before) * store.window(0, 2)[2] / 2
    np.testing.assert_allclose(shift, [[6, 0]], atol=1e-3)


def test_stored_crops_are_not_applied_to_a_shortened_recording(stand_ins, tmp_path, capsys):
    clip, labels = write_frames(tmp_path / "clip", scene(DOG)), tmp_path / "labels.csv"
    labels.write_text("file,nose_x,nose_y\n002.png,70,60\n007.png,84,60\n")
    root = prepare(clip, "--set", f"annotations={labels}")
    (clip / "007.png").unlink()
    labels.write_text("file,nose_x,nose_y\n002.png,70,60\n")
    command = ["prepare", "video", str(clip), "--out", str(root), "--set", f"annotations={labels}"]
    assert main(command) == 2
    assert "before the content of" in capsys.readouterr().err


def test_an_earlier_set_keeps_its_bytes_and_its_finder(stand_ins, tmp_path):
    clip = write_frames(tmp_path / "clip", scene(DOG))
    file = prepare(clip) / "frames.sqlite"
    with contextlib.closing(sqlite3.connect(file)) as database:
        database.executescript("DROP TABLE searches; DELETE FROM about WHERE key = 'release'")
    stored = file.read_bytes()
    prepare(clip)
    assert file.read_bytes() == stored  # or its runs would not resume
    extended = FrameStore(prepare(write_frames(tmp_path / "more", scene(DOG))))
    assert extended.finding(1)["finder"] == "detectors/features"
    with contextlib.closing(sqlite3.connect(file)) as database:
        assert database.execute("SELECT count(*) FROM searches").fetchone() == (2,)


def test_the_crops_hold_a_subject_that_suddenly_stretches(stand_ins):
    frames = scene(DOG, (RED, 24, lambda t: 125 if t == 6 else None), length=13)
    [track] = find(frames).tracks
    left, _, width, _ = track.crops[6]
    assert left <= 82 - 22
    assert left + width >= 125 + 22


def test_a_small_subject_before_a_static_camera_needs_no_network(monkeypatch):
    monkeypatch.delattr(Tracked, "_detector")
    frames = scene((RED, 10, lambda t: 30 + 9 * t), length=20, pan=0)
    [track], [expected] = (find(frames, None, each).tracks for each in (Tracked(), Motion()))
    np.testing.assert_array_equal(track.crops, expected.crops)


def test_a_static_camera_s_unknown_subject_needs_only_three_keyframes(stand_ins, monkeypatch):
    read = []
    monkeypatch.setattr(keyframes, "shrink", lambda frame: read.append(frame) or frame)
    frames = scene(((20, 220, 30), 24, lambda t: 30 + 9 * t), length=20, pan=0)
    assert find(frames).finder == "detectors/motion"
    assert len(read) == 3


def test_missing_weights_of_the_cues_end_the_search(stand_ins, monkeypatch):
    def fail(self):
        raise MissingWeightsError("the Hub is out of reach.")

    monkeypatch.setattr(Features, "_backbone", property(fail))
    with pytest.raises(MissingWeightsError, match="out of reach"):
        find(scene())


def test_a_person_who_moves_on_the_spot_is_whole(stand_ins):
    frames = scene((BLUE, 35, lambda t: 120 + 6 * (t % 3)), length=18, pan=0)
    [track] = find(frames).tracks
    assert worst_iou(track, frames, BLUE) > 0.8


@pytest.mark.usefixtures("offline")
def test_without_weights_no_other_finder_serves():
    line = "hf download facebook/detr-resnet-50 config.json model.safetensors --revision 1d5f47bd"
    with pytest.raises(MissingWeightsError, match=f"{line}.*--finder motion"):
        find(scene(DOG))


@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries", "short_verdicts")
@pytest.mark.filterwarnings("ignore:.*unlike those")
def test_subjects_become_individuals_and_their_labels_are_declared(stand_ins, tmp_path, capsys):
    clip = write_frames(tmp_path / "clip", scene(DOG, OWNER, length=12))
    root = prepare(clip, "--subject", "1", "--subject", "2")
    assert "through DETR and SAM 2. To do without labels" in capsys.readouterr().out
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
    assert json.loads((run / "record.json").read_text())["finders"] == ["detectors/tracked"]
    assert main(["publish", str(run), "--license", "mit", "--dry-run", "--out", str(package)]) == 0
    assert "DETR and SAM 2" in (package / "README.md").read_text("utf-8")
    x = zoo.predict(f"dir:{package}", clip, subject="all").xy[0, ..., 0].mean(axis=1)
    assert x.tolist() == pytest.approx([70, 190], abs=20)


@pytest.mark.slow
def test_the_real_networks_follow_a_box(monkeypatch):
    monkeypatch.setattr(object_detector, "NUM_PIXELS", 160 * 90)
    for weights in (DETR, SAM2_TINY):
        hub_file_or_skip(weights)
    frames = scene(DOG, OWNER, length=5)
    finder = Tracked(input_size=192)
    [track] = find(frames, "50,36,48,48@2", finder).tracks
    assert track.frames == range(5)
    assert worst_iou(track, frames, RED) > 0.8
    assert finder._detector.detect(np.zeros_like(frames[0]), WHOLE) == []


def as_palette(labels):
    image = Image.fromarray(labels)
    image.putpalette([0, 0, 0, 200, 0, 0, 0, 200, 0])
    return image


MASK_FORMS = {
    "ones": lambda mask: Image.fromarray(mask),
    "bits": lambda mask: Image.fromarray(mask > 0),
    "sixteen bits": lambda mask: Image.fromarray(mask.astype(np.uint16) * 65535),
    "palette": as_palette,
    "quantized": lambda mask: Image.fromarray(255 * mask).quantize(2),
    "colour": lambda mask: Image.fromarray(mask[..., None] * np.uint8([0, 90, 200])),
    "cut-out": lambda mask: Image.fromarray(np.dstack([floor(*SIZE), 255 * mask])),
    "black on nothing": lambda mask: Image.fromarray(np.dstack([0 * mask, 255 * mask])),
    "soft": lambda mask: Image.fromarray(cv2.blur(255 * mask, (3, 3))),
    "half the size": lambda mask: Image.fromarray(255 * mask[::2, ::2]),
}


def write_masks(folder, frames, form="ones", first=0):
    folder.mkdir(exist_ok=True)
    for t, frame in enumerate(frames, first):
        MASK_FORMS[form](pixels_of(frame, RED).astype(np.uint8)).save(folder / f"mask_{t}.png")
    return MaskFiles(folder=str(folder))


@pytest.mark.parametrize("form", MASK_FORMS)
def test_masks_of_ones_own_are_read(tmp_path, form):
    frames = scene(DOG, length=11)
    [track] = find(frames, None, write_masks(tmp_path, frames, form, first=1)).tracks
    assert worst_iou(track, frames, RED) > 0.92


def test_missing_mask_files_are_told_from_an_absent_subject(tmp_path):
    frames = scene((RED, 24, lambda t: 70 if t else None), length=12)
    finder = write_masks(tmp_path, frames[:9])
    (tmp_path / "mask_4.png").unlink()
    notes = {note.code: note.values for note in find(frames, None, finder).notes}
    assert notes["missing_masks"]["places"] == "frames 4, 9-11"
    assert notes["absent_subject"]["frames"] == "frame 0"
    assert "subject_hidden" not in notes


def test_colours_on_a_transparent_background_are_subjects(tmp_path):
    frames = scene(DOG, OWNER)
    for t, frame in enumerate(frames):
        alpha = np.uint8(128) * (pixels_of(frame, RED) | pixels_of(frame, BLUE))
        Image.fromarray(np.dstack([frame, alpha])).save(tmp_path / f"{t}.png")
    tracks = find(frames, None, MaskFiles(folder=str(tmp_path))).tracks
    for track, colour in zip(tracks, (RED, BLUE), strict=True):
        assert worst_iou(track, frames, colour) > 0.92


def test_masks_that_do_not_match_the_frames_are_refused(tmp_path):
    frames = scene(DOG)
    finder = write_masks(tmp_path, frames)
    with pytest.raises(ValueError, match="8 masks for 6 frames"):
        find(frames[:6], None, finder)
    with pytest.raises(ValueError, match="has 240 x 120 pixels"):
        find([frame[:, :150] for frame in frames], None, finder)
    (tmp_path / "mask_3.png").write_text("no image")
    with pytest.raises(ValueError, match=r"mask_3\.png' cannot be read"):
        find(frames, None, finder)


@pytest.mark.parametrize("is_renamed", [False, True])
def test_a_set_notices_that_its_masks_have_changed(tmp_path, capsys, is_renamed):
    frames = scene(DOG)
    clip, masks = write_frames(tmp_path / "clip", frames), tmp_path / "masks"
    write_masks(masks, frames)
    root = prepare(clip, "--masks", str(masks))
    assert "depend on labels, through given masks.\n" in capsys.readouterr().out
    assert FrameStore(root).describe_finder() == {"finder": {"type": "detectors/tracked"}}
    if is_renamed:
        for file in list(masks.iterdir()):
            file.rename(file.with_stem(f"other_{file.stem}"))
    else:
        write_masks(masks, frames[::-1])
    assert main(["prepare", "video", str(clip), "--out", str(root), "--masks", str(masks)]) == 2
    assert "mask files that have changed" in capsys.readouterr().err


def test_a_subject_that_has_almost_left_the_window_is_drawn_whole(stand_ins):
    frames = scene((RED, 24, lambda t: 50 if t < 4 else 102), length=5)
    (track,) = find(frames, "26,36,48,48", Tracked(interval=1 / FPS)).tracks
    assert worst_iou(track, frames, RED) > 0.8
