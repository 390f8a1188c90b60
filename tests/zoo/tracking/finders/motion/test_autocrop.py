"""Own recordings: the crop follows the subject, in generated scenes whose positions are known."""

import csv
import sqlite3
import struct
import tracemalloc
from contextlib import closing
from pathlib import Path

import cv2
import numpy as np
import pytest

import zoo
from components.data.media.images import read_image
from components.data.media.resize import fit_image
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from components.data.motion.background import median_image
from components.data.motion.camera import estimate_alignment
from components.data.motion.foreground import estimate_background
from components.data.store.reader import FrameStore
from registry.config.loader import load_config
from registry.data.out_of_distribution import fit_ood_detector
from tests.support.tiny.recordings import HEIGHT, WIDTH, animal, find_by_motion, floor, walk
from tests.zoo.tracking.finders.subjects.test_tracked import stand_ins  # noqa: F401
from zoo.cli import main
from zoo.tracking.inference.predict import predict


def run_autocrop(frames, **options):
    return find_by_motion(lambda: iter(frames), 25.0, **options)


def off_centre(crop, path, start=0):
    """How far the subject is from the center of its crop, in sides; (T,)."""
    middles = crop.crops[:, :2] + crop.crops[:, 2:] / 2
    known = np.array([path(crop.start + start + t) for t in range(len(middles))])
    return np.abs(middles - known).max(axis=1) / crop.crops[:, 2]


@pytest.mark.slow
def test_the_crop_follows_one_thing():
    scene = floor()
    result = run_autocrop([animal(scene, *walk(t)) for t in range(120)])
    [crop] = result.tracks
    assert (crop.start, len(crop.crops), result.notes) == (0, 120, [])
    assert off_centre(crop, walk).max() < 0.15
    assert len(set(crop.crops[:, 2])) == 1
    assert 1.2 * 60 < crop.crops[0, 2] < 1.6 * 72  # the body and its tail are 72 long
    steps = np.abs(np.diff(crop.crops[:, :2], axis=0))
    assert steps.max() < 8  # it moves at most 5.3 pixels per frame in x


@pytest.mark.slow
@pytest.mark.usefixtures("still_camera")
def test_the_crop_has_room_for_what_is_too_thin_to_be_seen_in_a_large_image():
    scene, frames, tips = floor(4 * WIDTH, 4 * HEIGHT), [], []
    for t in range(60):
        x, y = (round(2 * v) + 240 for v in walk(t / 4))
        frames.append(scene.copy())
        tips.append((x + 34, y))
        cv2.line(frames[-1], (x, y), tips[-1], (90, 90, 90), 1)
        cv2.ellipse(frames[-1], (x, y), (24, 8), 0, 0, 360, (20, 20, 30), -1)
    [crop] = run_autocrop(frames).tracks
    inside = (np.array(tips) - crop.crops[:, :2]) / crop.crops[:, 2:]
    assert len(inside) == 60
    assert inside.max() < 1


@pytest.mark.slow
@pytest.mark.parametrize("resting", [0, 25])
def test_the_crop_follows_through_frames_picked_from_a_long_recording(resting):
    """In some it has hardly moved since the last one."""
    scene, picked = floor(), np.random.default_rng(0).permutation(400)[:40]
    picked[:resting] = 60 + picked[:resting] % 2
    [crop] = run_autocrop([animal(scene, *walk(t), size=18) for t in picked]).tracks
    assert off_centre(crop, lambda t: walk(picked[t])).max() < 0.15


@pytest.mark.usefixtures("still_camera")
def test_parts_that_move_in_turn_are_shown_together_by_a_crop_that_stands_still():
    scene, mouth, eyes = floor(), (120, 140, 32), (118, 40, 12)
    frames = []
    for t in range(90):
        x, y, size = mouth if t // 4 % 2 else eyes
        frames.append(scene.copy())
        if t % 4:
            cv2.ellipse(frames[-1], (x, y), (size, 6 + t % 5), 0, 0, 360, (20, 20, 30), -1)
    [crop] = run_autocrop(frames).tracks
    assert not np.ptp(crop.crops, axis=0).any()
    left, top, side, _ = crop.crops[0]
    for x, y, size in (mouth, eyes):
        assert left <= x - size <= x + size <= left + side
        assert top <= y - 10 <= y + 10 <= top + side


@pytest.mark.parametrize("count", [1, 2, 7, 256, 301])
def test_the_median_of_images_is_rounded_down(count):
    images = np.random.default_rng(0).integers(0, 256, (count, 6, 8, 3), np.uint8)
    images[:, 0], images[:, 1] = 0, 255
    np.testing.assert_array_equal(median_image(images), np.median(images, axis=0).astype(np.uint8))


def test_what_slept_most_of_the_time_is_not_background():
    scene = floor()
    places = [(60, 60)] * 70 + [(60 + 4 * t, 60 + 2 * t) for t in range(30)]
    frames = np.stack([animal(scene, *place) for place in places])
    empty, threshold = estimate_background(frames)
    assert np.abs(empty.astype(int) - scene).max() < threshold
    [crop] = run_autocrop(frames).tracks
    assert len(crop.crops) == 100


def test_two_things_are_two_clips_until_they_meet():
    scene = floor()
    frames = [
        animal(animal(scene, 40 + 1.5 * t, 50, 8), 200 - 1.5 * t, 130 - 1.2 * t, 8)
        for t in range(100)
    ]
    result = run_autocrop(frames)
    assert len(result.tracks) >= 2
    first, second = result.tracks[:2]
    assert first.start == second.start == 0
    assert 20 < len(first.crops) < 70  # they meet after about 50 frames
    assert "about 2 subjects move at a time" in result.notes[0]
    assert "where two meet" in result.notes[0]
    assert "--set autocrop=false, then `annotate` and `fit`" in result.notes[0]


@pytest.mark.slow
@pytest.mark.usefixtures("still_camera")
def test_a_clip_of_one_thing_does_not_show_the_other(tmp_path):
    scene, places = floor(), [((40 + t, 50), (200 - t, 78)) for t in range(80)]
    both = [animal(animal(scene, *a, 8), *b, 8) for a, b in places]
    write_video(tmp_path / "clip.mp4", both, 25)
    arguments = ["prepare", "video", str(tmp_path / "clip.mp4"), "--out", str(tmp_path / "set")]
    assert main([*arguments, "--workers", "0"]) == 0
    store, hidden = FrameStore(tmp_path / "set", 128), 0
    for clip in range(len(store.lengths)):
        for t in range(0, int(store.lengths[clip]), 5):
            window, number = store.window(clip, t), int(store.frame_name(clip, t))
            middle = np.array(window[:2]) + window[2] / 2
            [subject] = (
                k for k in (0, 1) if np.abs(places[number][k] - middle).max() < window[2] / 3
            )
            wanted = animal(scene, *places[number][subject], 8)
            for image in (store.image(clip, t), store.detailed(clip, t)):
                sight = [
                    fit_image(frame, len(image), crop=window, border=cv2.BORDER_REPLICATE)[0]
                    for frame in (wanted, both[number])
                ]
                apart, before = (np.abs(image.astype(int) - frame).max(axis=2) for frame in sight)
                hidden += (before > 60).sum()
                assert (apart > 60).mean() < 0.002
    assert hidden > 1000


def test_two_people_whose_clothes_are_seen_apart_are_two_clips():
    scene, frames = floor(), []
    for t in range(100):
        frames.append(scene.copy())
        for number, x in enumerate((40 + 1.5 * t, 200 - 1.5 * t)):
            for top in (15, 42):  # shirt and trousers
                corner = round(x), 85 * number + top
                cv2.rectangle(frames[-1], (*corner, 14, 24), (20, 20, 30), -1)
    crops = run_autocrop(frames).tracks
    assert [crop.start for crop in crops] == [0, 0]
    for number, crop in enumerate(crops):
        assert len(crop.crops) == 100
        middles = crop.crops[:, 1] + crop.crops[:, 3] / 2
        assert np.abs(middles - 40 - 85 * number).max() < 15


@pytest.mark.slow
@pytest.mark.usefixtures("still_camera")
def test_a_long_recording_is_read_once_and_costs_under_a_kilobyte_per_frame():
    scene, peaks = floor(120, 90), []
    for length in (188, 752):  # which give as many samples for the background
        frames_read = []

        def read(length=length, frames_read=frames_read):
            for t in range(length):
                frames_read.append(None)
                yield animal(scene, *np.divide(walk(t), 2), size=6)

        tracemalloc.start()
        try:
            [crop] = find_by_motion(read, 25.0).tracks
            peaks.append(tracemalloc.get_traced_memory()[1])
        finally:
            tracemalloc.stop()
        assert (len(crop.crops), len(frames_read)) == (length, length)
    assert peaks[1] - peaks[0] < 1000 * (752 - 188)


@pytest.mark.slow
@pytest.mark.usefixtures("still_camera")
def test_notes_say_what_is_wrong():
    scene = floor()
    still = run_autocrop([scene] * 40)
    assert still.tracks == []
    assert still.notes == ["nothing moves in it, so the whole image is used."]

    tiny = run_autocrop([animal(scene, *walk(t), size=3) for t in range(60)])
    assert "pixels long: limbs cannot be told apart" in tiny.notes[-1]

    away = [scene if 40 <= t < 90 else animal(scene, *walk(t)) for t in range(140)]
    gone = run_autocrop(away)
    assert [crop.start for crop in gone.tracks] == [0, 90]
    assert gone.notes == [
        "no subject is visible in 36 % of the frames; they are left out: frames 40-89."
    ]


@pytest.mark.slow
def test_a_moving_camera_is_noticed_and_the_thing_found_beside_its_motion():
    wide = floor(WIDTH + 200, HEIGHT)
    frames = []
    for t in range(90):
        frame = animal(wide, 2 * t + 90 + 30 * np.sin(t / 6), 90)
        frames.append(np.ascontiguousarray(frame[:, 2 * t : 2 * t + WIDTH]))
    shift = estimate_alignment(frames[0], frames[10])
    np.testing.assert_allclose(shift, [[1, 0, -20], [0, 1, 0]], atol=0.5)
    result = run_autocrop(frames)
    assert result.notes[0].startswith("the camera moves")
    assert "--finder features" in result.notes[1]
    [crop] = result.tracks
    apart = off_centre(crop, lambda t: (90 + 30 * np.sin(t / 6), 90))
    assert (apart < 0.25).mean() > 0.9


def phone_clip(path, frames):
    """Write a clip as phones do: turned by a flag, and frames of different duration."""
    write_video(path, frames, 30)
    data = bytearray(path.read_bytes())
    # a quarter turn to the right: the matrix of the track's header
    turn = (0, 1 << 16, 0, -1 << 16, 0, 0, HEIGHT << 16, 0, 1 << 30)
    struct.pack_into(">9i", data, data.index(b"tkhd") + 44, *turn)
    # two thirds of the frames last half as long: one more entry in the table of durations
    at = data.index(b"stts")
    _, count, length = struct.unpack_from(">III", data, at + 8)
    table = struct.pack(">IIIII", 2, count // 3, length, count - count // 3, length // 2)
    data[at + 8 : at + 20] = table
    for box in (b"moov", b"trak", b"mdia", b"minf", b"stbl", b"stts"):
        place = data.index(box) - 4
        struct.pack_into(">I", data, place, struct.unpack_from(">I", data, place)[0] + 8)
    path.write_bytes(data)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["clip.mp4", "frames"])
@pytest.mark.usefixtures("still_camera")
def test_points_of_a_recording_are_found_in_what_moves(name, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    scene = floor()
    frames = [animal(scene, *walk(t)) for t in range(40)]
    if name == "frames":
        Path(name).mkdir()
        for t, frame in enumerate(frames):
            assert cv2.imwrite(f"{name}/{t}.png", frame[..., ::-1])
    else:
        write_video(name, frames, 25)
    arguments = ["predict", "factorized-puppets", "--crop", "--out", "found"]
    assert main([*arguments, name]) == 0
    with open(f"found/{Path(name).stem}_landmarks.csv") as file:
        rows = list(csv.DictReader(file))
    assert len(rows) == 40
    for t, row in enumerate(rows):
        for axis, middle in zip("xy", walk(t)):
            values = [float(value) for key, value in row.items() if key.endswith(f"_{axis}")]
            assert abs(np.mean(values) - middle) < 40  # of 240 pixels
    drawn = read_image("found/frames_landmarks/7_landmarks.png") if name == "frames" else None
    if drawn is None:
        drawn = VideoReader("found/clip_landmarks.mp4").read(7)
    changed = np.abs(drawn.astype(int) - frames[7]).max(axis=2) > 90
    assert np.abs(np.argwhere(changed).mean(axis=0)[::-1] - walk(7)).max() < 40


@pytest.mark.exhaustive
def test_a_recording_is_cropped_as_the_training_images_were(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_video("clip.mp4", (animal(floor(), *walk(t), size=6) for t in range(40)), 25)
    assert main(["prepare", "video", "clip.mp4", "--out", "set", "--set", "crop_scale=2"]) == 0
    model = zoo.load("factorized-puppets")
    cfg = load_config("factorized_video", {"data.train.root": "set"})
    zoo.save(
        model,
        "wide",
        name="wide",
        license="mit",
        ood_detector=fit_ood_detector(model, cfg, images=4),
    )
    arguments = ["predict", "wide", "clip.mp4", "--no-video", "--out", "found", "--crop"]
    assert main(arguments) == 0
    sides = [FrameStore(folder).window(0, 7)[2] for folder in ("set", "found/clip_cropped")]
    assert sides[0] == sides[1]
    with closing(sqlite3.connect("found/clip_cropped/frames.sqlite")) as database, database:
        database.execute("DELETE FROM about WHERE key = 'complete'")
    assert main(arguments) == 0
    write_video("grey.mp4", [np.full((64, 64, 3), 128, np.uint8)] * 9, 25)
    with pytest.warns(UserWarning, match="Do not trust their landmarks"):  # they count as crops
        predict("wide", "grey.mp4")


@pytest.mark.slow
@pytest.mark.usefixtures("stand_ins")
def test_a_phone_clip_becomes_an_overlay_in_its_own_pixels_with_two_commands(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    scene = floor()
    phone_clip(tmp_path / "phone.mp4", [animal(scene, *walk(t)) for t in range(60)])
    assert next(iter(VideoReader("phone.mp4"))).shape == (WIDTH, HEIGHT, 3)  # portrait
    assert main(["prepare", "video", "phone.mp4", "--out", "data/phone", "--workers", "0"]) == 0
    assert main(["predict", "factorized-puppets", "data/phone", "--out", "results"]) == 0
    overlay = VideoReader("results/phone_landmarks.mp4")
    assert len(overlay) == 60
    assert next(iter(overlay)).shape == (WIDTH, HEIGHT, 3)
    with open("results/phone_landmarks.csv") as file:
        rows = list(csv.DictReader(file))
    assert len(rows) == 60
    store = FrameStore("data/phone", 64)
    for t, row in enumerate(rows):
        left, top, side, _ = store.window(0, t)
        x = np.array([float(value) for key, value in row.items() if key.endswith("_x")])
        y = np.array([float(value) for key, value in row.items() if key.endswith("_y")])
        assert (np.abs(x - left - side / 2) <= side / 2 + 1).all()
        assert (np.abs(y - top - side / 2) <= side / 2 + 1).all()
        # turned to the right, what was at (x, y) is at (HEIGHT - y, x)
        rotated = HEIGHT - walk(t)[1], walk(t)[0]
        assert abs(left + side / 2 - rotated[0]) < side / 4
        assert abs(top + side / 2 - rotated[1]) < side / 4


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["grey", "odd", "cut"])
@pytest.mark.usefixtures("stand_ins")
def test_other_kinds_of_video(kind, tmp_path, capsys):
    scene = floor()
    frames = [animal(scene, *walk(t)) for t in range(60)]
    path = tmp_path / "clip.avi"
    if kind == "odd":
        frames = [np.ascontiguousarray(frame[:-1, :-1]) for frame in frames]
    size = frames[0].shape[1::-1]
    video = cv2.VideoWriter(str(path), cv2.VideoWriter.fourcc(*"MJPG"), 25, size, kind != "grey")
    for frame in frames:
        grey = cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY)
        video.write(grey if kind == "grey" else frame[..., ::-1])
    video.release()
    if kind == "cut":
        path.write_bytes(path.read_bytes()[: path.stat().st_size * 2 // 3])
    out = tmp_path / "set"
    assert main(["prepare", "video", str(path), "--out", str(out), "--workers", "0"]) == 0
    store, output = FrameStore(out, 32), capsys.readouterr().out
    assert store.lengths.sum() == 60 if kind != "cut" else 30 < store.lengths.sum() < 45
    assert ("is damaged or cut short" in output) == (kind == "cut")


@pytest.mark.usefixtures("stand_ins")
def test_a_file_that_is_no_video_is_left_out_and_said(tmp_path, capsys):
    write_video(tmp_path / "good.mp4", [animal(floor(), *walk(t)) for t in range(20)], 25)
    (tmp_path / "bad.mp4").write_bytes(b"no video at all" * 99)
    arguments = [
        "prepare",
        "video",
        str(tmp_path),
        "--out",
        str(tmp_path / "set"),
        "--workers",
        "0",
    ]
    assert main(arguments) == 0
    assert FrameStore(tmp_path / "set", 16).names() == ["good"]
    assert "bad: '" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.usefixtures("stand_ins")
def test_a_broken_image_does_not_move_the_crops_of_the_others(tmp_path, capsys):
    (tmp_path / "frames").mkdir()
    for t in range(40):
        cv2.imwrite(str(tmp_path / f"frames/{t:03d}.jpg"), animal(floor(), *walk(t)))
    (tmp_path / "frames/000.jpg").write_bytes(b"no image")
    arguments = ["prepare", "video", str(tmp_path / "frames"), "--out", str(tmp_path / "set")]
    assert main([*arguments, "--workers", "0"]) == 0
    assert "000.jpg" in capsys.readouterr().out
    store = FrameStore(tmp_path / "set", 16)
    assert store.lengths.tolist() == [39]
    for t in range(39):
        left, top, side, _ = store.window(0, t)
        x, y = walk(int(store.frame_name(0, t)[:3]))
        assert abs(left + side / 2 - x) < side / 5
        assert abs(top + side / 2 - y) < side / 5
