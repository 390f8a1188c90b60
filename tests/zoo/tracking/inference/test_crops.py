"""Prediction on crops: streamed or stored, of a subject that hides, and of files that change."""

import csv
import os
import pickle
import shutil
import sys
import tempfile
import tracemalloc
from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np
import pytest

import zoo
from components.data.media.resize import DEFAULT_CROP_SCALE
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from components.data.sources.find_clips import find_clips
from components.data.store.reader import FrameStore
from registry.findings import collect_findings
from registry.subjects import Mask, Subjects, SubjectTrack
from tests.support.zoo_packages import loadable_package
from zoo.models.model import Model
from zoo.tracking.inference.predict_files import predict_to_files
from zoo.tracking.inference.predictor import Predictor
from zoo.tracking.parts.detectors.motion import Motion

pytestmark = pytest.mark.usefixtures("still_camera")

FPS, LENGTH = 20, 20
PATH = np.linspace(20, 140, LENGTH)
RETURNS = [*np.linspace(20, 70, 18), *[None] * 24, *np.linspace(76, 140, 18)]


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    return loadable_package(tmp_path_factory.mktemp("crops") / "tiny")


@pytest.fixture(scope="module")
def model(package):
    return zoo.load(package)


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def walk(*paths, y=24):
    """Return frames of 160 x 96 with an animal at each x of its path; None leaves it out."""
    frames = np.full((len(paths[0]), 96, 160, 3), (170, 180, 190), np.uint8)
    for row, path in enumerate(paths):
        for frame, x in zip(frames, path):
            if x is not None:
                cv2.ellipse(frame, (int(x), y + 48 * row), (12, 6), 0, 0, 360, (90, 20, 30), -1)
    return frames


def save(path, frames):
    """Write RGB frames as a video, or as a folder of images if the path has no suffix."""
    path = Path(path)
    if path.suffix:
        write_video(path, frames, FPS)
        return path
    path.mkdir(parents=True, exist_ok=True)
    for t, frame in enumerate(frames):
        cv2.imwrite(str(path / f"{t}.png"), frame[..., ::-1])
    return path


def save_masks(frames):
    return save("masks", np.uint8(255) * (frames[..., 2:] < 100))


def has_points(tracks):
    return np.isfinite(tracks.xy).any(axis=(1, 2, 3))


def read_summary():
    with open("out/predict_summary.tsv", newline="") as file:
        return list(csv.DictReader(file, delimiter="\t"))


def answer(monkeypatch, **fields):
    """Let the finder `motion` return one track with fields, in place of its search."""
    doubt = fields.pop("doubt", "")
    fields.setdefault("boxes", np.tile([10.0, 10, 30, 30], (LENGTH, 1)))
    found = Subjects(tracks=[SubjectTrack(start=0, **fields)], doubt=doubt)
    monkeypatch.setattr(Motion, "find", lambda self, footage: found)


@pytest.mark.parametrize(
    ("name", "options"),
    [("clip.mp4", {}), ("clip.mp4", {"frames": slice(3, 17, 2)}), ("frames", {"fps": FPS})],
)
def test_streamed_crops_give_the_result_of_the_stored_ones(package, model, name, options):
    source = save(name, walk(PATH, PATH[::-1]))
    if source.is_dir():
        (source / "7.png").write_bytes(b"damaged")
    options = {"finder": "motion", **options}
    [result] = predict_to_files(package, [source], "out", formats=["npz"], video=False, **options)
    stored, streamed = zoo.Tracks.load(result.files[0]), zoo.predict(model, source, **options)
    assert streamed.xy.shape[1] == 2
    for field in ("xy", "scores", "sizes", "times", "frames", "source", "source_digest"):
        np.testing.assert_array_equal(getattr(streamed, field), getattr(stored, field))
    options.pop("finder")
    of_set = zoo.predict(model, f"out/{source.stem}_cropped", **options)
    np.testing.assert_array_equal(streamed.masks, of_set.masks)


def assert_command_and_function_agree(model, source, **options):
    """Compare the arrays that the command writes with those of `zoo.predict`, bit for bit."""
    expected = zoo.predict(model, source, **options)
    assert has_points(expected).any()
    [result] = predict_to_files(model, [source], "out", formats=["npz"], video=False, **options)
    written = zoo.Tracks.load(result.files[0])
    for field in ("xy", "scores", "sizes", "times"):
        np.testing.assert_array_equal(getattr(written, field), getattr(expected, field))
    return written


def test_both_skip_the_same_crops_and_pad_them_alike(of_crops, monkeypatch):
    crops = np.tile([10.4, -12, 45, 45], (LENGTH, 1))  # beyond the top, and not the model's size
    crops[4, 0] = 500
    crops[9, 2:] = 0.2
    answer(monkeypatch, crops=crops)
    of_crops.preprocess = replace(of_crops.preprocess, crop_size=48)
    clip = save("clip.mp4", walk(PATH))
    for _ in range(2):  # the second command reads the stored crops
        tracks = assert_command_and_function_agree(of_crops, clip)
    assert np.flatnonzero(~has_points(tracks)).tolist() == [4, 9]


@pytest.mark.skipif(sys.platform != "linux", reason="other systems refuse such names")
def test_both_crop_a_recording_whose_name_is_not_utf_8(of_crops):
    folder = save("frames", walk(PATH))
    name = os.fsdecode("3_ä.png".encode("latin-1"))
    (folder / "3.png").rename(folder / name)
    folder = folder.rename(os.fsdecode("mäuse".encode("latin-1")))
    assert_command_and_function_agree(of_crops, folder)
    store = FrameStore(f"out/{folder}_cropped")
    assert (store.file(0), store.frame_name(0, 3)) == (str(folder.absolute()), name)


def test_stored_crops_follow_the_colour_behind_transparent_pixels(of_crops, monkeypatch):
    answer(monkeypatch)
    frames = walk(PATH)
    alpha = np.uint8(255) * (frames[..., 2:] < 100)
    folder = save("frames", np.concatenate((alpha, frames), axis=-1))
    for background in ((0, 0, 0), (255, 255, 255)):
        of_crops.preprocess = replace(of_crops.preprocess, background=background)
        assert_command_and_function_agree(of_crops, folder)


def test_frames_in_memory_are_cropped_without_a_set_or_an_image_file(model, monkeypatch):
    frames = walk(RETURNS)
    expected = zoo.predict(model, save("frames", frames), finder="motion")
    save("images", frames[:3])  # which has the name that messages give to frames in memory
    monkeypatch.setattr(tempfile, "mkdtemp", None)
    files = set(Path().rglob("*"))
    tracks = zoo.predict(model, frames, finder="motion")
    assert set(Path().rglob("*")) == files
    np.testing.assert_array_equal(tracks.xy, expected.xy)
    np.testing.assert_array_equal(tracks.masks, expected.masks)
    assert (tracks.source, tracks.masks.frames[59]) == ("", "images/000059")


@pytest.fixture
def of_crops(model):
    """The model, as if it had learned from the crops of the finder `motion`."""
    model = pickle.loads(pickle.dumps(model))
    model.preprocess = replace(model.preprocess, crop_size=32, finder={"type": "detectors/motion"})
    return model


def test_a_model_of_crops_gets_crops_unless_it_is_given_some(of_crops):
    frames = walk(PATH)
    tracks = zoo.predict(of_crops, frames)
    centres = np.column_stack((PATH, np.full(LENGTH, 24)))
    assert np.abs(tracks.xy[:, 0] - centres[:, None]).max() < 32
    squares = frames[:, 8:40, 8:40]
    expected = zoo.predict(of_crops, squares, crop=False).xy
    np.testing.assert_array_equal(zoo.predict(of_crops, squares).xy, expected)


def test_a_model_of_crops_gives_an_empty_arena_no_points(of_crops, capsys):
    assert not has_points(zoo.predict(of_crops, save("clip.mp4", walk([None] * LENGTH)))).any()
    assert "no subject was found" in capsys.readouterr().err


@pytest.mark.parametrize("name", ["photo.png", None])
def test_a_single_picture_is_cropped(package, model, monkeypatch, name):
    found = Subjects(tracks=[SubjectTrack(start=0, boxes=np.array([[108.0, 18, 24, 12]]))])
    monkeypatch.setattr("zoo.tracking.finders.subjects.find._ask", lambda *_: found)
    [photo] = walk([120])
    if name:
        cv2.imwrite(name, photo)
        [result] = predict_to_files(package, [name], "out", crop=True)
        assert [file.name for file in result.drawn] == ["photo_landmarks.png"]
    tracks = zoo.Tracks.load(result.table) if name else zoo.predict(model, photo, crop=True)
    assert (len(tracks.xy), np.abs(tracks.xy - (120, 24)).max() < 32) == (1, True)


@pytest.mark.filterwarnings("ignore:.*damaged")
@pytest.mark.parametrize("options", [{}, {"finder": "motion"}])
def test_damaged_recordings_reach_the_summary(package, options):
    folder = save("frames", walk(PATH))
    (folder / "7.png").write_bytes(b"damaged")
    save("day/good.mp4", walk(PATH))
    Path("day/lost.mp4").write_bytes(bytes(2000))
    for _ in range(2):  # the second call finds the crops
        inputs = ["day", "frames"]
        list(predict_to_files(package, inputs, "out", video=False, on_error=print, **options))
        problems = {row["name"]: row["problem"] for row in read_summary()}
        assert "cannot be opened" in problems["lost"]
        assert "1 frames cannot be read" in problems["frames"]


def test_a_frame_beside_its_box_has_no_points(model, monkeypatch):
    crops = np.tile([10.0, 10, 30, 30], (LENGTH, 1))
    crops[4, 0] = 500
    answer(monkeypatch, crops=crops)
    tracks = zoo.predict(model, save("clip.mp4", walk(PATH)), finder="motion")
    assert np.flatnonzero(~has_points(tracks)).tolist() == [4]


def test_the_recordings_of_a_folder_are_searched_when_their_turn_comes(model, monkeypatch, capsys):
    for name in ("day/a.mp4", "day/c.mp4"):
        save(name, walk(PATH))
    Path("day/b.mp4").write_bytes(bytes(2000))
    searched = count_searches(monkeypatch)
    results = zoo.predict_recordings(model, "day", finder="motion")
    assert (Path(next(results).source).name, searched) == ("a.mp4", ["a.mp4"])
    assert [Path(tracks.source).name for tracks in results] == ["c.mp4"]
    assert "b.mp4 is left out" in capsys.readouterr().err
    with pytest.raises(ValueError, match="holds several recordings"):
        zoo.predict(model, "day", finder="motion")


@pytest.mark.slow
def test_streamed_crops_are_not_held_in_memory(model, monkeypatch):
    model = pickle.loads(pickle.dumps(model))
    model.preprocess = replace(model.preprocess, crop_size=256)
    frame = np.random.default_rng(0).integers(0, 256, (96, 160, 3), np.uint8)

    def measure_peak(length):
        answer(monkeypatch, boxes=np.tile([10.0, 10, 60, 60], (length, 1)))
        tracemalloc.start()
        zoo.predict(model, np.broadcast_to(frame, (length, *frame.shape)), finder="motion")
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        return peak

    short = measure_peak(100)
    assert measure_peak(300) - short < 200 * 10_000  # a compressed crop has over 50 kB


def test_a_hidden_subject_has_no_points_and_its_gap_can_be_filled(model):
    frames = walk([None if 8 <= t < 12 else x for t, x in enumerate(np.linspace(50, 90, LENGTH))])
    clip, masks = save("clip.mp4", frames), save_masks(frames)
    finder = {"type": "detectors/mask_files", "folder": str(masks)}
    data = zoo.prepare(clip, "set", masks=masks)
    assert data.clips == 1
    for tracks in (zoo.predict(model, data), zoo.predict(model, clip, finder=finder)):
        assert np.flatnonzero(~has_points(tracks)).tolist() == [8, 9, 10, 11]
        assert np.isnan(tracks.confidence[8:12]).all()
        assert has_points(tracks.fill_gaps(4)).all()
    part = zoo.predict(model, data, frames=slice(5, 15, 2))
    assert np.flatnonzero(has_points(part)).tolist() == [5, 7, 13]


def test_a_frame_without_a_mask_file_keeps_its_points(model):
    frames = walk(np.linspace(50, 90, LENGTH))
    clip, masks = save("clip.mp4", frames), save_masks(frames)
    for t in (3, 4, 9):
        (masks / f"{t}.png").unlink()
    assert has_points(zoo.predict(model, zoo.prepare(clip, "set", masks=masks))).all()


@pytest.mark.parametrize("masks", [(), [Mask(np.ones((96, 160))), None] * (LENGTH // 2)])
def test_a_finder_with_a_box_but_no_mask_has_not_lost_its_subject(model, monkeypatch, masks):
    answer(monkeypatch, masks=masks)
    assert has_points(zoo.predict(model, walk(PATH), finder="motion")).all()


def test_a_result_never_joins_two_clips(model, monkeypatch):
    monkeypatch.setattr("zoo.tracking.results.continuity._find_jumps", lambda *_: [])
    tracks = zoo.predict(model, save("clip.mp4", walk(RETURNS)), finder="motion")
    assert [(each.frame, each.individuals) for each in tracks.doubtful] == [(42, (0,))]
    tracks.save("tracks.npz")
    expected = zoo.predict(model, "clip.mp4", finder="motion", smooth=61).xy
    for each in (tracks, tracks.individual(0), zoo.Tracks.load("tracks.npz")):
        assert not each.fill_gaps(40).filled.any()
        np.testing.assert_array_equal(each.smoothed(61)[0].xy, expected)
    np.testing.assert_allclose(expected[17], np.median(tracks.xy[:18], axis=0), atol=1e-4)


def test_the_summary_has_the_finders_doubt_first(package, monkeypatch):
    for name, doubt in (("a", ""), ("b", "it is small"), ("c", "")):
        answer(monkeypatch, doubt=doubt)
        zoo.prepare(save(f"{name}.mp4", walk(PATH)), "set", finder="motion")
    results = list(predict_to_files(package, ["set"], "out", video=False))
    assert [len(result.problems) for result in results] == [0, 1, 0]
    rows = [(row["name"], row["problem"]) for row in read_summary()]
    assert rows == [("b", "the subject is uncertain: it is small"), ("a", ""), ("c", "")]


@pytest.mark.slow
@pytest.mark.parametrize("crop", [True, False])
@pytest.mark.filterwarnings("ignore::registry.findings.OutOfDistributionWarning")
def test_the_summary_names_points_that_were_called_doubtful(crop):
    clips = [save(name, walk(PATH)[:, :, 32:128] // 8) for name in ("a.mp4", "b.mp4")]
    options = {"finder": "motion"} if crop else {}
    list(predict_to_files("factorized-puppets", clips, "out", video=False, **options))
    assert all(("doubtful" if crop else "unlike") in row["problem"] for row in read_summary())


@pytest.mark.parametrize("name", ["clip.mp4", "frames"])
def test_nothing_of_a_set_is_drawn_on_a_replaced_recording(package, model, name):
    data = zoo.prepare(save(name, walk(PATH)), "set", finder="motion")
    before = zoo.predict(model, data)
    before.save("before.npz")
    save(name, walk(PATH, y=70))
    with collect_findings() as findings:
        after = zoo.predict(model, data)
        data.read_masks()
    assert [finding.code for finding in findings].count("replaced_recording") == 2
    np.testing.assert_array_equal(after.xy, before.xy)
    loaded = zoo.Tracks.load("before.npz")
    for draw in (after.save_cutout, after.save_overlay, before.save_cutout, loaded.save_overlay):
        with pytest.raises(ValueError, match="has changed since"):
            draw("drawn")
    with pytest.raises(ValueError, match="has changed since"):
        after.plot()
    [result] = predict_to_files(package, [data], "out")
    assert (result.drawn, len(result.problems)) == ((), 1)
    with pytest.raises(ValueError, match="it has changed"):
        list(predict_to_files(package, [data], "out", cutout="png"))
    assert before.save_overlay("drawn", source=name).is_dir()  # the user's word counts


def test_a_recording_with_the_same_frames_is_not_replaced(package, model):
    clip, folder = save("clip.mp4", walk(PATH)), save("frames", walk(PATH))
    data = zoo.prepare([clip, folder], "set", finder="motion")
    tracks = zoo.predict(model, clip)
    clip.write_bytes(clip.read_bytes().replace(b"Lavf", b"lavf"))
    shutil.copy(folder / "0.png", folder / "20.png")
    results = predict_to_files(package, [data], "out")
    assert [len(result.drawn) for result in results] == [1, LENGTH + 1]
    copy = str(shutil.copy(clip, "copy.mp4"))
    assert len(VideoReader(replace(tracks, source=copy).save_overlay("drawn.mp4"))) == LENGTH


@pytest.mark.slow
@pytest.mark.parametrize("out", ["day", "day/results"])
def test_results_in_a_folder_are_no_recordings(package, model, out, capsys):
    save("day/mouse.mp4", walk(PATH))
    save("day/face_landmarks.mp4", walk(PATH))  # a user's own
    options = {"finder": "motion", "masks": True, "cutout": "webm"}
    list(predict_to_files(package, ["day/mouse.mp4"], out, **options))
    zoo.predict(model, "day/mouse.mp4", finder="motion").save_cutout("day/of_python")
    expected = ["face_landmarks", "mouse"]
    for _ in range(2):  # the second call finds the first one's sheets
        assert FrameStore(zoo.prepare("day", "day/set", finder="motion")).names() == expected
    assert "Skipped, as results of keypoint-zoo" in capsys.readouterr().err
    assert FrameStore(zoo.prepare("day", "photos", reader="images")).names() == expected
    for crop in (True, False):
        found = zoo.predict_recordings(model, "day", crop=crop, finder="motion" if crop else None)
        assert [Path(tracks.source).stem for tracks in found] == expected
    results = predict_to_files(package, ["day"], "other", finder="motion", video=False)
    assert [result.table.name for result in results] == [f"{n}_landmarks.csv" for n in expected]


def test_overlays_among_images_are_no_frames_but_can_be_named(package, model):
    folder = save("frames", walk(PATH)[:3])
    list(predict_to_files(package, [folder / "1.png"], folder))
    list(predict_to_files(package, [folder], folder / "out"))
    assert list(zoo.predict(model, folder).frames) == ["0.png", "1.png", "2.png"]
    assert [len(clip.images) for clip in find_clips(folder)] == [3]
    assert len(zoo.predict(model, folder / "1_landmarks.png").xy) == 1
    assert [clip.name for clip in find_clips(folder / "out")] == ["frames_landmarks"]


def count_searches(monkeypatch):
    searched, find = [], Motion.find

    def count(self, footage):
        searched.append(footage.path.name)
        return find(self, footage)

    monkeypatch.setattr(Motion, "find", count)
    return searched


@pytest.mark.slow
def test_only_new_and_changed_recordings_of_a_folder_are_cropped_again(package, monkeypatch):
    searched = count_searches(monkeypatch)

    def crop():
        searched.clear()
        list(predict_to_files(package, ["day"], "out", finder="motion", video=False))
        return searched

    save("day/b.mp4", walk(PATH))
    save("day/c", walk(PATH, PATH[::-1]))
    assert crop() == ["b.mp4", "c"]
    save("day/a.mp4", walk(PATH[::-1]))
    assert crop() == ["a.mp4"]
    save("day/b.mp4", walk(PATH, y=70))
    assert crop() == ["b.mp4"]
    shutil.rmtree("day/c")
    assert crop() == []


def test_results_keep_the_order_of_a_folder_that_has_grown(package):
    for name in ("b", "a"):
        save(f"day/{name}.mp4", walk(PATH))
        results = list(predict_to_files(package, ["day"], "out", finder="motion", video=False))
    assert [result.table.name for result in results] == ["a_landmarks.csv", "b_landmarks.csv"]


@pytest.mark.slow
def test_crops_are_made_again_for_another_model_and_a_moved_recording(package, monkeypatch):
    save("first/clip.mp4", walk(PATH))
    options = {"out": Path("out"), "finder": "motion", "video": False}
    list(predict_to_files(package, [Path("first/clip.mp4")], **options))
    Path("first").rename("second")
    list(predict_to_files(package, [Path("second/clip.mp4")], **options))
    width = FrameStore("out/clip_cropped").windows(0)[0][2]
    monkeypatch.setattr(Model, "crop_scale", 2 * DEFAULT_CROP_SCALE)
    list(predict_to_files(package, [Path("second/clip.mp4")], **options))
    assert FrameStore("out/clip_cropped").windows(0)[0][2] > 1.5 * width


@pytest.mark.slow
def test_a_model_of_crops_reads_only_the_images_of_a_folder_that_has_some(of_crops):
    save("frames", walk(PATH))
    save("frames/rejects", walk(PATH)[:2])
    assert len(zoo.predict(of_crops, "frames").xy) == LENGTH


def test_min_score_says_nothing_of_the_image_that_probes_the_model():
    with collect_findings() as findings:
        Predictor(zoo.load("factorized-puppets"), min_score=0.1)
    assert not findings
