"""Predicting again, or with one bad file, loses nothing; outputs agree with other tools."""

import csv
import hashlib
import os
from pathlib import Path

import cv2
import numpy as np
import pytest
from PIL import Image, ImageOps

import zoo
from components.data.formats import result_formats
from components.data.media.images import convert_exif_points
from components.data.media.video_writer import write_video
from tests.support.tiny.colour_animals import draw, make_model, truth
from zoo.cli import main
from zoo.tracking.results.result_files import ResultFiles
from zoo.tracking.results.result_record import EarlierResult

POSE = [(60, 40), (32, 40)]


@pytest.fixture
def predict(tmp_path, monkeypatch):
    """Run the command with a model that reads colours, into the folder `out`."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("zoo.models.load.load", lambda *_, **__: make_model())
    return lambda *words: main(["predict", "colours", *words, "--out", "out", "--no-video"])


def save_photos(folder, count):
    folder.mkdir()
    for t in range(count):
        cv2.imwrite(str(folder / f"{t}.png"), draw(np.add(POSE, 10 * t))[..., ::-1])


@pytest.mark.promise("The rule for folders")
@pytest.mark.slow
def test_swaps_survive_a_new_prediction_or_are_kept_beside_it(predict, tmp_path, capsys):
    write_video("clip.mp4", [draw(poses) for poses in truth()[:5]], 25)
    table = "out/clip_landmarks.csv"
    assert predict("clip.mp4", "--individuals", "2") == 0
    predicted, results = zoo.Tracks.load(table).xy, ResultFiles(table)
    results.swap(0, 1, 2)
    corrected = np.concatenate((predicted[:2], predicted[2:, ::-1]))
    for formats in (["npz"], ["tidy"]):
        assert predict("clip.mp4", "--individuals", "2", "--format", *formats) == 0
        np.testing.assert_array_equal(zoo.Tracks.load(table).xy, corrected)
    np.testing.assert_allclose(
        zoo.Tracks.load("out/clip_landmarks_tidy.csv").xy, corrected, atol=0.01
    )
    assert not list(tmp_path.glob("out/*_corrected_*"))

    assert predict("clip.mp4", "--individuals", "3") == 0
    assert "is kept in out/clip_corrected_1" in capsys.readouterr().err
    np.testing.assert_allclose(zoo.Tracks.load(table).xy[:, :2], corrected, atol=1)
    kept = zoo.Tracks.load("out/clip_corrected_1/clip_landmarks.csv")
    np.testing.assert_array_equal(kept.xy, corrected)
    edited = (tmp_path / table).read_bytes() + b"a note\n"
    (tmp_path / table).write_bytes(edited)
    assert predict("clip.mp4", "--individuals", "3") == 0
    assert (tmp_path / "out/clip_corrected_2/clip_landmarks.csv").read_bytes() == edited


def test_corrected_points_outlast_any_new_prediction(predict, tmp_path, capsys):
    write_video("clip.mp4", [draw(poses) for poses in truth()[:5]], 25)
    table = "out/clip_landmarks.csv"
    assert predict("clip.mp4", "--individuals", "2") == 0
    expected, results = zoo.Tracks.load(table).xy, ResultFiles(table)
    results.correct(3, np.array([[(5.5, 6), (np.inf, np.inf)], [(np.nan, np.nan)] * 2]))
    expected[3, 0] = (5.5, 6), (np.nan, np.nan)  # and annotate is killed before it writes tables
    for words in ("--frames :2", "--individuals 3 --smooth 3", "--individuals 2 --format tidy"):
        assert predict("clip.mp4", *words.split()) == 0
        said = capsys.readouterr().err
        assert ("corrections stay in" if "frames" in words else "of 1 frame are kept") in said
        if "frames" not in words:
            np.testing.assert_array_equal(zoo.Tracks.load(table).xy[3, 0], expected[3, 0])
    for file in table, "out/clip_landmarks_tidy.csv":
        np.testing.assert_allclose(zoo.Tracks.load(file).xy, expected, atol=1e-3)
    assert not list(tmp_path.glob("out/*_corrected_*"))

    corrections = Path("out/clip_corrections.json").read_bytes()
    write_video("clip.mp4", [draw(poses) for poses in truth()[4::-1]], 25)
    assert predict("clip.mp4", "--individuals", "2") == 0
    assert np.isfinite(zoo.Tracks.load(table).xy).all()
    assert Path("out/clip_replaced_1/clip_corrections.json").read_bytes() == corrections


def test_swaps_outlast_a_part_that_lacks_them(predict):
    write_video("clip.mp4", [draw(p[np.isfinite(p[:, 0, 0])]) for p in truth()[:12]], 25)
    table, words = "out/clip_landmarks.csv", ("clip.mp4", "--individuals", "2", "--no-video")
    assert predict(*words) == 0
    ResultFiles(table).swap(0, 1, 8)
    expected = zoo.Tracks.load(table).xy
    assert predict(*words, "--frames", ":2") == predict(*words) == 0
    np.testing.assert_allclose(zoo.Tracks.load(table).xy, expected, atol=1e-3)


@pytest.mark.slow
def test_corrections_and_swaps_follow_the_content_of_a_video(predict):
    def load(name):
        assert predict(f"{name}.mp4", "--individuals", "2") == 0
        return zoo.Tracks.load(f"out/{name}_landmarks.csv").xy

    frames = [draw(p[np.isfinite(p[:, 0, 0])]) for p in truth()[:14]]
    write_video("clip.mp4", frames[:12], 25)
    load("clip")
    results = ResultFiles("out")
    results.swap(0, 1, 9)
    results.correct(1, np.array([[(5, 6), (np.nan, np.nan)], [(np.nan, np.nan)] * 2]))
    expected = results.tracks.xy
    Path("clip.mp4").rename("moved.mp4")
    write_video("clip.mp4", frames[1:], 25)
    trimmed = zoo.predict(make_model(), "clip.mp4", num_individuals=2).xy
    np.testing.assert_allclose(load("clip"), trimmed, atol=1e-3)
    np.testing.assert_allclose(load("moved"), expected, atol=1e-3)
    ResultFiles("out/moved_landmarks.csv").correct(1, np.full((2, 2, 2), np.nan))
    assert load("moved")[1, 0, 0, 0] > 20  # what was taken back does not return
    Path("moved.mp4").replace("clip.mp4")
    np.testing.assert_allclose(load("clip"), expected, atol=1e-3)


def test_a_correction_follows_its_photo_to_another_name(predict, tmp_path):
    save_photos(tmp_path / "photos", 2)
    assert predict("photos", "--individuals", "1") == 0
    ResultFiles("out").correct(0, np.array([[(5, 6), (7, 8.0)]]))
    Path("photos/0.png").rename("photos/2.png")
    Path("photos/1.png").rename("photos/0.png")
    assert predict("photos", "photos/2.png", "--individuals", "1") == 0
    xy = [zoo.Tracks.load(f"out/{name}_landmarks.csv").xy[:, 0] for name in ("photos", "2")]
    np.testing.assert_allclose(np.r_[*xy], [np.add(POSE, 10), *[[(5, 6), (7, 8)]] * 2], atol=2)


@pytest.mark.slow
def test_swaps_keep_their_images_when_earlier_ones_are_added(predict):
    Path("photos").mkdir()
    poses = truth()[:5].repeat(2, axis=0)
    words = "photos", "--individuals", "2", "--fps", "25"
    for t in range(2, 10):
        cv2.imwrite(f"photos/{t}.png", draw(poses[t])[..., ::-1])
    assert predict(*words) == 0
    (results := ResultFiles("out")).swap(0, 1, 4)
    for t in range(2):
        cv2.imwrite(f"photos/{t}.png", draw(poses[t])[..., ::-1])
    assert predict(*words) == 0
    xy = zoo.Tracks.load("out/photos_landmarks.csv").xy
    np.testing.assert_allclose(xy[2:], results.tracks.xy, atol=1)


@pytest.mark.parametrize("fails", ["writing", "renaming"])
def test_all_formats_agree_after_a_failure(predict, tmp_path, monkeypatch, fails):
    def fail(*_):
        raise OSError("disk full")

    def rename(source, target, original=os.replace):
        (fail if target == Path("out/photos_landmarks.json") else original)(source, target)

    def load_both():
        return [zoo.Tracks.load(f"out/photos_landmarks.{end}").xy for end in ("csv", "json")]

    save_photos(tmp_path / "photos", 2)
    words = "photos", "--individuals", "1"
    assert predict(*words, "--format", "coco") == 0
    overlay = Path("out/photos_landmarks/0_landmarks.png")
    drawn = overlay.read_bytes()
    cv2.imwrite("photos/0.png", draw(np.add(POSE, 30))[..., ::-1])
    with monkeypatch.context() as patch:
        if fails == "writing":
            patch.setitem(result_formats.FORMATS, "coco", (".json", fail))
        else:
            patch.setattr(os, "replace", rename)
        assert predict(*words) != 0
    if fails == "writing":
        np.testing.assert_allclose(*load_both(), atol=0.01)
        assert overlay.read_bytes() == drawn
    assert predict(*words) == 0
    assert overlay.read_bytes() != drawn
    for xy in load_both():
        np.testing.assert_allclose(xy[0, 0], np.add(POSE, 30), atol=2)
    assert not [*Path("out").glob("*_corrected_*"), *Path("out").glob(".photos.*/")]


@pytest.mark.parametrize(
    "end", ["tracks.npz", "zones.tsv", "visits.tsv", "doubtful.csv", "landmarks.png"]
)
def test_a_file_of_the_user_beside_an_earlier_result_is_kept(predict, tmp_path, end):
    save_photos(tmp_path / "photos", 1)
    assert predict("photos/0.png", "--individuals", "1") == 0
    Path(f"out/0_{end}").write_bytes(b"mine")
    assert predict("photos/0.png", "--individuals", "1") == 0
    assert [file.read_bytes() for file in Path("out/0_kept_1").iterdir()] == [b"mine"]


def test_a_corrected_photo_keeps_its_points_when_its_folder_grows(predict, tmp_path):
    save_photos(tmp_path / "photos", 3)
    Path("photos/0.png").rename("later.png")
    assert predict("photos", "--individuals", "1") == 0
    ResultFiles("out").correct(0, np.array([[(5, 6), (7, 8.0)]]))
    Path("later.png").rename("photos/0.png")
    assert predict("photos", "--individuals", "1") == 0
    xy = zoo.Tracks.load("out/photos_landmarks.csv").xy[:, 0]
    np.testing.assert_allclose(xy, [POSE, [(5, 6), (7, 8)], np.add(POSE, 20)], atol=2)


def test_an_edited_result_of_one_animal_is_kept_beside_the_new_one(predict, tmp_path, capsys):
    save_photos(tmp_path / "photos", 2)
    table, words = Path("out/photos_landmarks.csv"), ("photos", "--individuals", "1")
    assert predict(*words, "--min-score", "0.99999") == 0
    first = table.read_bytes()
    digest = hashlib.sha256(first).hexdigest()
    assert EarlierResult.read(Path("out"), "photos").digests == {"photos_landmarks.csv": digest}
    assert predict(*words, "--format", "tidy") == 0
    fresh = table.read_bytes()
    assert fresh != first
    assert not list(tmp_path.glob("out/*_corrected_*"))
    for number, file in enumerate((table, Path("out/photos_landmarks_tidy.csv")), 1):
        edited = file.read_bytes() + b"a note\n"
        file.write_bytes(edited)
        assert predict(*words, "--format", "tidy") == 0
        assert f"photos_corrected_{number}" in capsys.readouterr().err
        assert Path(f"out/photos_corrected_{number}", file.name).read_bytes() == edited
        assert table.read_bytes() == fresh


@pytest.mark.promise("The rule for folders")
def test_a_table_without_a_digest_is_kept_unless_it_equals_the_new_one(predict, tmp_path, capsys):
    save_photos(tmp_path / "photos", 1)
    table, words = Path("out/photos_landmarks.csv"), ("photos", "--individuals", "1")
    assert predict(*words) == 0
    for note in (b"", b"a note\n"):
        Path("out/photos_tracks.npz").unlink()
        table.write_bytes(edited := table.read_bytes() + note)
        assert predict(*words) == 0
        assert ("may have been corrected" in capsys.readouterr().err) == bool(note)
    assert Path("out/photos_corrected_1", table.name).read_bytes() == edited


def test_folders_with_dots_in_their_names_have_their_own_results(predict, tmp_path):
    for name in ("m1_2024.03.01", "m1_2024.03.02"):
        save_photos(tmp_path / name, 1)
        assert predict(name) == 0
        assert (tmp_path / "out" / f"{name}_landmarks.csv").is_file()


def test_a_damaged_photo_is_named_and_the_others_keep_their_times(predict, tmp_path, capsys):
    save_photos(tmp_path / "photos", 4)
    damaged = tmp_path / "photos/1.png"
    damaged.write_bytes(damaged.read_bytes()[:100])
    assert predict("photos", "--fps", "10", "--individuals", "1", "--format", "npz") == 7
    assert "1.png" in capsys.readouterr().err
    tracks = zoo.Tracks.load("out/photos_landmarks.npz")
    assert list(tracks.frames) == ["0.png", "2.png", "3.png"]
    np.testing.assert_allclose(tracks.times, [0, 0.2, 0.3])
    np.testing.assert_allclose(tracks.xy[:, 0], [np.add(POSE, d) for d in (0, 20, 30)], atol=2)


def test_a_recording_without_animals_has_the_usual_columns(predict):
    write_video("empty.mp4", [draw([])] * 2, 25)
    assert predict("empty.mp4") == 0
    with open("out/empty_landmarks.csv", newline="") as file:
        assert {"head_score", "tail_score"} <= set(next(csv.reader(file)))


def test_points_follow_all_eight_exif_orientations(tmp_path):
    pixels, file = np.zeros((5, 9), np.uint8), str(tmp_path / "photo.png")
    pixels[1, 2] = 255
    for orientation in range(1, 9):
        exif = Image.Exif()
        exif[0x0112] = orientation
        Image.fromarray(pixels).save(file, exif=exif)
        with Image.open(file) as image:
            upright = np.argwhere(np.asarray(ImageOps.exif_transpose(image)))[:, ::-1].astype(float)
        stored = convert_exif_points(upright, [file], to_stored=True)
        assert stored.tolist() == [[2, 1]]
        assert convert_exif_points(stored, [file], to_stored=False).tolist() == upright.tolist()


@pytest.mark.slow
def test_sleap_shows_the_points_of_a_rotated_photo_on_the_animal(predict):
    import sleap_io

    exif = Image.Exif()
    exif[0x0112] = 6
    Image.fromarray(np.rot90(draw(POSE))).save("photo.jpg", exif=exif, quality=95)
    assert predict("photo.jpg", "--format", "slp") == 0
    frame = sleap_io.load_slp("out/photo_landmarks.slp")[0]
    head = np.argwhere(frame.image[..., 0] > 150).mean(axis=0)[::-1]
    np.testing.assert_allclose(frame.numpy()[0, 0, :2], head, atol=2)
    np.testing.assert_allclose(zoo.Tracks.load("out/photo_landmarks.slp").xy[0, 0], POSE, atol=2)


@pytest.mark.slow
def test_nwb_says_whether_scores_are_calibrated(tmp_path):
    import h5py

    cv2.imwrite(str(tmp_path / "photo.png"), draw(POSE)[..., ::-1])
    model, definitions = make_model(), []
    for calibration in (model.calibration, (1.2, 0.3, -0.5)):
        model.calibration = calibration
        zoo.predict(model, tmp_path / "photo.png").save(tmp_path / "tracks.nwb")
        with h5py.File(tmp_path / "tracks.nwb") as file:
            confidence = file["processing/behavior/PoseEstimation/head/confidence"]
            definitions.append(confidence.attrs["definition"])
    assert "not calibrated" in definitions[0]
    assert definitions[1].startswith("calibrated")


def test_live_frames_may_be_in_opencvs_order():
    bgr = np.ascontiguousarray(draw(POSE)[..., ::-1])
    live = zoo.LivePredictor(make_model(), bgr=True, example=bgr)
    np.testing.assert_allclose(live(bgr).xy[0], POSE, atol=2)


def test_a_live_example_that_scores_too_low_is_reported(capsys):
    zoo.LivePredictor(make_model(min_mean_score=0.5), example=draw([]))
    assert "the example scores 0.00, and the model expects 0.50" in capsys.readouterr().err
