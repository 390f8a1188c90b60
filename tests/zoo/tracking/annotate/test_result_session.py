"""Correcting the results of a recording: the files, the command and the page."""

import hashlib
import json
import os
import re
import shlex
import shutil
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import cv2
import numpy as np
import pytest

from components.data.formats import result_formats
from components.data.formats.frame_names import FrameNames
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from registry.instances import PossibleIdSwitch
from tests.support.browser import drag, locate, opened
from zoo.cli import main, web_server
from zoo.tracking.annotate.result_session import ResultSession
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.inference.corrections import keep_corrected_frames
from zoo.tracking.results.corrected_frames import CorrectedFrame, Pose, apply_corrections, frame_key
from zoo.tracking.results.earlier_work import EarlierWork
from zoo.tracking.results.output_folder import OutputFolder
from zoo.tracking.results.tracks import Tracks

T, SWITCH = 130, 70
TABLE = Path("out/clip_landmarks.csv")


@pytest.fixture(scope="module")
def video(tmp_path_factory):
    """Frame t has a white bar in column t."""
    frames = np.zeros((T, 48, 160, 3), np.uint8)
    frames[range(T), :, range(T)] = 255
    path = tmp_path_factory.mktemp("video") / "clip.mp4"
    write_video(path, frames, 20)
    return path


@pytest.fixture
def truth(video, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    rng = np.random.default_rng(0)
    xy = rng.uniform(10, 30, (T, 3, 2, 2)).astype(np.float32)
    xy[..., 0] += [[0], [50], [100]]
    scores = rng.uniform(0.1, 1, (T, 3, 2)).astype(np.float32)
    xy[100:, 0] = scores[100:, 0] = np.nan
    return Tracks(
        ["=nose", "tail é"],
        [(0, 1)],
        FrameNames("<b>clip", T),
        xy,
        scores,
        str(video),
        np.tile((160, 48), (T, 1)),
        20.0,
        np.cumsum(rng.uniform(0.04, 0.06, T)),
        doubtful=(
            PossibleIdSwitch(SWITCH, (0, 2), "<i>close"),
            PossibleIdSwitch(90, (0, 1), "lost"),
        ),
    )


def write_switched(truth, formats=()):
    """Write results in which the first and third individual change places at SWITCH."""
    xy, scores = (np.r_[a[:SWITCH], a[SWITCH:, ::-1]] for a in (truth.xy, truth.scores))
    doubtful = truth.doubtful[0], replace(truth.doubtful[1], individuals=(1, 2))
    wrong = replace(truth, xy=xy, scores=scores, doubtful=doubtful)
    OutputFolder(Path("out"), []).write("clip", wrong, formats)


def write_true(truth, formats=()):
    OutputFolder(Path("true"), []).write("clip", truth, formats)
    return contents("true")


def contents(folder="out"):
    """Return the bytes of all files, except for archives, which hold the time of writing."""
    files = (file for file in Path(folder).rglob("*") if file.is_file() and file.suffix != ".npz")
    return {file.relative_to(folder): file.read_bytes() for file in files}


def swap(session):
    return session.handle_request("/swap", [0, 2, SWITCH])


def test_a_swap_gives_the_files_of_the_true_tracks_and_undo_the_former(truth):
    formats = ["tidy", "coco", "dlc", "npz"]
    write_switched(truth, formats)
    before, session = contents(), ResultSession(TABLE)
    swap(session)
    assert contents() == write_true(truth, formats) != before
    with np.load("out/clip_landmarks.npz") as arrays:
        for key in ("xy", "scores", "times", "names", "edges", "fps"):
            np.testing.assert_array_equal(arrays[key], getattr(truth, key))
    np.testing.assert_array_equal(ResultSession(TABLE).results.tracks.xy, truth.xy)
    session.handle_request("/undo", [])
    assert contents() == before
    with pytest.raises(ValueError, match="no swap to undo"):
        session.handle_request("/undo", [])


@pytest.mark.filterwarnings("default")
@pytest.mark.slow
def test_a_swap_reaches_sleap_and_nwb(truth):
    import sleap_io
    from pynwb import NWBHDF5IO

    write_switched(truth, ["slp", "nwb"])
    swap(ResultSession(TABLE))
    np.testing.assert_array_equal(sleap_io.load_slp("out/clip_landmarks.slp").numpy(), truth.xy)
    with NWBHDF5IO("out/clip_landmarks_individual3.nwb") as file:
        series = file.read().processing["behavior"]["PoseEstimation"].pose_estimation_series
        np.testing.assert_array_equal(series["=nose"].data, truth.xy[:, 2, 0])
        np.testing.assert_array_equal(series["=nose"].timestamps, truth.times)


def test_frames_are_exact_in_any_order(truth):
    write_switched(truth)
    session = ResultSession(TABLE)
    for t in (125, 124, 0, 1, 40, 129, 3, 110, 1):
        data = np.frombuffer(session.handle_request(f"/image/0/{t}", None), np.uint8)
        assert cv2.imdecode(data, cv2.IMREAD_GRAYSCALE).mean(axis=0).argmax() == t
    with pytest.raises(LookupError):
        session.handle_request(f"/image/0/{T}", None)


@pytest.mark.parametrize("body", [[1, 1, 0], [0, 3, 0], [-1, 0, 0], [0, 1, T], [0, 1, -1]])
def test_an_impossible_swap(body, truth):
    with pytest.raises(ValueError, match="from 0 to"):
        truth.swapped(*body)


def test_a_failed_write_replaces_nothing(truth, monkeypatch):
    def fail(path, labels):
        raise OSError("disk full")

    write_switched(truth, ["tidy"])
    before, session = contents(), ResultSession(TABLE)
    with monkeypatch.context() as patch:
        patch.setitem(result_formats.FORMATS, "tidy", ("_tidy.csv", fail))
        with pytest.raises(OSError, match="disk full"):
            swap(session)
    assert (contents(), session.swaps) == (before, [])
    swap(session)
    assert contents() == write_true(truth, ["tidy"])


def test_an_interrupted_save_is_completed_at_the_next_start(truth, monkeypatch):
    def replace_all_but_tidy(source, target, original=os.replace):
        if target == Path("out/clip_landmarks_tidy.csv"):
            raise PermissionError("in use.")
        original(source, target)

    write_switched(truth, ["tidy"])
    with monkeypatch.context() as patch:
        patch.setattr(os, "replace", replace_all_but_tidy)
        assert swap(ResultSession(TABLE))["unwritten"] == "in use."
    ResultSession(TABLE)
    assert contents() == write_true(truth, ["tidy"])


@pytest.mark.slow
@pytest.mark.parametrize("name", ["clip_landmarks.csv", "clip_landmarks.json"])
def test_a_file_that_the_user_has_edited_is_not_overwritten(name, truth):
    write_switched(truth, ["coco"])
    session, file = ResultSession(TABLE), Path("out", name)
    file.write_bytes(file.read_bytes() + b"my note")
    before = contents()
    for action in (lambda: swap(session), lambda: ResultSession(TABLE)):
        with pytest.raises(ValueError, match=f"{name}' was changed"):
            action()
    assert contents() == before
    file.rename("mine")
    swap(ResultSession(TABLE))
    assert contents() == write_true(truth, ["coco"])


def test_a_second_page_does_not_undo_the_first(truth):
    write_switched(truth)
    first, second = ResultSession(TABLE), ResultSession(TABLE)
    swap(first)
    with pytest.raises(ValueError, match="another program"):
        second.handle_request("/swap", [0, 1, 5])


def test_a_folder_of_images_that_has_moved(truth):
    names = [f"{t}.png" for t in range(T)]
    write_switched(replace(truth, frames=names, source=[f"gone/{name}" for name in names]))
    Path("moved").mkdir()
    for t, name in enumerate(names):
        cv2.imwrite(f"moved/{name}", np.full((8, 8), t, np.uint8))
    Path("out/clip_landmarks").mkdir()
    session = ResultSession(TABLE, "moved")
    data = np.frombuffer(session.handle_request("/image/0/99", None), np.uint8)
    assert cv2.imdecode(data, cv2.IMREAD_GRAYSCALE).mean() == pytest.approx(99, abs=0.5)
    swap(session)
    assert session.results.redraw_overlay() == Path("out/clip_landmarks")
    assert len(list(Path("out/clip_landmarks").glob("*.png"))) == T


def test_errors_say_what_to_do(truth, capsys):
    def error(*arguments):
        assert main(["annotate", "--no-browser", *map(str, arguments)]) != 0
        return " ".join(capsys.readouterr().err.split())

    assert "there is no result" in error(TABLE)
    write_switched(replace(truth, source="gone.mp4"))
    assert "Give the video with --video" in error(TABLE)
    write_video("other.mp4", np.zeros((3, 48, 160, 3), np.uint8), 20)
    assert "has 3 frames" in error(TABLE, "--video", "other.mp4")
    assert "Leave out --frames" in error("other.mp4", "--regions", "rig.yaml", "--frames", "3")
    assert "Leave out --points" in error(TABLE, "--points", "nose")
    assert "Leave out --video" in error("set", "--video", "other.mp4")
    Path("out/clip_tracks.npz").write_bytes(Path("out/clip_tracks.npz").read_bytes()[:999])
    assert "is damaged" in error(TABLE)
    Path("out/clip_tracks.npz").unlink()
    assert "does not say in which recording" in error(TABLE)
    write_switched(truth)
    Path("out/clip_corrections.json").write_text("{}")
    assert "does not hold corrections" in error(TABLE)
    OutputFolder(Path("out"), []).write("other", truth, [])
    assert "holds 2 results" in error("out")


def correct(session, t, *instances):
    """Send the individuals' points, given in pixels, as the page does."""
    sent = [
        [p if p in (None, "hidden") else ((np.array(p) + 0.5) / (160, 48)).tolist() for p in each]
        for each in instances
    ]
    names = list(session.results.tracks.names)
    session.handle_request(f"/points/0/{t}", {"names": names, "instances": sent})


NOTHING = [None, None]


def test_a_correction_reaches_every_format_and_can_be_taken_back(truth):
    formats = ["tidy", "coco", "dlc", "npz"]
    OutputFolder(Path("out"), []).write("clip", truth, formats)
    before, session = contents(), ResultSession(TABLE)
    correct(session, 110, [(3, 4), None], NOTHING, [(7.5, 8), "hidden"])  # the first was absent
    xy, scores = truth.xy.copy(), truth.scores.copy()
    xy[110, 0, 0], xy[110, 2] = (3, 4), [(7.5, 8), (np.nan, np.nan)]
    scores[110, [0, 2]] = 1, np.nan
    assert contents().items() > write_true(replace(truth, xy=xy, scores=scores), formats).items()
    np.testing.assert_array_equal(Tracks.load("out/clip_landmarks.npz").xy, xy)

    session = ResultSession("out")
    shown = session.handle_request("/points/0/110", None)["instances"]
    assert [each[1] for each in shown] == [None, None, "hidden"]
    assert session.unfinished == [110]
    correct(session, 110, NOTHING, NOTHING, NOTHING)
    assert contents() == before


def test_corrections_stay_with_their_animals_through_a_swap(truth):
    write_switched(truth)
    session = ResultSession(TABLE)
    correct(session, 80, ["hidden"] * 2, NOTHING, NOTHING)
    swap(session)
    expected = truth.xy.copy()
    expected[80, 2] = np.nan
    np.testing.assert_array_equal(ResultSession(TABLE).results.tracks.xy, expected)


def test_a_large_result_is_written_at_the_end_or_at_the_next_start(truth, monkeypatch):
    monkeypatch.setattr("zoo.tracking.annotate.result_session.MAX_WRITE_SECONDS", -1)
    write_switched(truth)
    for frames, end in ((1, 2), ResultSession.close), ((3, 4), lambda _: ResultSession(TABLE)):
        session = ResultSession(TABLE)
        for t in frames:
            correct(session, t, [(t, t), None], NOTHING, NOTHING)
        assert Tracks.load(TABLE).xy[t, 0, 0, 0] != t
        end(session)
    np.testing.assert_array_equal(Tracks.load(TABLE).xy[1:5, 0, 0, 0], [1, 2, 3, 4])


def test_a_result_of_one_animal_from_before_its_record_is_corrected(truth, video):
    one = replace(truth.individual(1), doubtful=())
    files = OutputFolder(Path("out"), []).write("clip", one, ["tidy", "coco"])
    Path("out/clip_tracks.npz").unlink()
    digests = (f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files)
    Path("out/clip_results.sha256").write_text("".join(digests))
    Path("out/clip_source.txt").write_text(f"{video}\n")
    before, session = contents(), ResultSession(TABLE)
    assert contents() == before
    correct(session, 5, [(3, 4), None])
    tidy, coco = map(Tracks.load, files[1:])
    np.testing.assert_allclose(tidy.xy[5, 0], [(3, 4), one.xy[5, 0, 1]], atol=1e-3)
    np.testing.assert_allclose(tidy.times, one.times, atol=1e-4)
    assert coco.edges == [(0, 1)]
    assert not list(Path("out").glob("*_corrected_*"))


def test_any_saved_tracks_are_corrected_beside_their_file(truth, video):
    truth.save("mine.csv")
    before = Path("mine.csv").read_bytes()
    correct(ResultSession("mine.csv", video), 5, [(3, 4), None], NOTHING, NOTHING)
    assert Path("mine.csv").read_bytes() == before
    assert Tracks.load("mine_csv_landmarks.csv").xy[5, 0, 0].tolist() == [3, 4]
    assert ResultSession("mine.csv").corrected == [5]


def test_a_saved_file_that_was_replaced_begins_a_new_result(truth, video):
    truth.save("mine.npz")
    correct(ResultSession("mine.npz"), 5, [(3, 4), None], NOTHING, NOTHING)
    replace(truth, xy=truth.xy + 1).save("mine.npz")
    session = ResultSession("mine.npz")
    np.testing.assert_array_equal(session.results.tracks.xy, truth.xy + 1)
    assert Tracks.load("mine_npz_replaced_1/mine_npz_landmarks.csv").xy[5, 0, 0].tolist() == [3, 4]


@pytest.mark.parametrize("file", ["dlc/clipDLC_keypoint-zoo_el.csv", "clip_doubtful.csv"])
def test_any_file_of_a_result_opens_it(truth, file):
    write_switched(truth, ["dlc"])
    assert ResultSession(Path("out", file)).results.table.samefile(TABLE)


def test_the_table_of_a_part_without_a_record_keeps_its_rows(truth, video):
    part = replace(truth.individual(1), doubtful=(), predicted_frames=np.arange(21, T, 2))
    OutputFolder(Path("out"), []).write("clip", part, [])
    Path("out/clip_tracks.npz").unlink()
    correct(ResultSession(TABLE, video), 23, [(3, 4), None])
    assert len(TABLE.read_text().splitlines()) == 1 + len(range(21, T, 2))


def test_a_tab_keeps_what_another_has_corrected_unless_that_has_swapped(truth):
    write_switched(truth)
    session = ResultSession(TABLE)
    shown = session.handle_request("/points/0/80", None)
    edit = {"names": truth.names, "base": shown["instances"], "revision": shown["revision"]}
    edit["instances"] = [NOTHING, ["hidden", None], NOTHING]
    correct(session, 80, [(3, 4), None], NOTHING, NOTHING)
    session.handle_request("/points/0/80", edit)
    np.testing.assert_array_equal(Tracks.load(TABLE).xy[80, :2, 0], [(3, 4), (np.nan, np.nan)])
    swap(session)
    with pytest.raises(ValueError, match="swapped or predicted again"):
        session.handle_request("/points/0/80", edit)


@pytest.mark.parametrize("new", ["the same", "right", "in another order"])
def test_a_mended_exchange_stays_mended_in_a_new_prediction(truth, new):
    still = replace(truth, xy=np.tile(truth.xy[0], (T, 1, 1, 1)), scores=None)
    wrong = replace(still, xy=still.xy.copy())
    wrong.xy[5] = wrong.xy[5, ::-1]
    OutputFolder(Path("out"), []).write("clip", wrong, [])
    correct(ResultSession(TABLE), 5, *(map(tuple, pose.tolist()) for pose in still.xy[5]))
    order = [1, 2, 0] if new == "in another order" else [0, 1, 2]
    xy = wrong.xy if new == "the same" else still.xy[:, order] + 1
    kept = keep_corrected_frames(EarlierWork(Path("out")), "clip", replace(still, xy=xy))
    np.testing.assert_allclose(kept.xy[5], still.xy[5, order], atol=1e-3)


def test_an_added_animal_takes_a_free_place_and_is_restored_to_the_new_prediction(truth):
    OutputFolder(Path("out"), []).write("clip", truth, [])
    correct(ResultSession(TABLE), 110, [(3, 4), (5, 6)], [(71, 21), None], NOTHING)
    new = replace(truth, xy=truth.xy[:, ::-1] + 1, scores=truth.scores[:, ::-1])
    kept = keep_corrected_frames(EarlierWork(Path("out")), "clip", new)
    np.testing.assert_allclose(kept.xy[110, [0, 2]], [new.xy[110, 0], [(3, 4), (5, 6)]], atol=1e-3)
    OutputFolder(Path("out"), []).write("clip", kept, [])
    correct(ResultSession(TABLE), 110, NOTHING, NOTHING, NOTHING)
    np.testing.assert_allclose(Tracks.load(TABLE).xy, new.xy, atol=1e-3)


def test_the_points_of_another_model_wait_without_becoming_labels(truth):
    OutputFolder(Path("out"), []).write("clip", truth, [])
    correct(ResultSession(TABLE), 5, [(3, 4), None], NOTHING, NOTHING)
    keep_corrected_frames(EarlierWork(Path("out")), "clip", replace(truth, names=["a", "b"]))
    [category] = json.loads(Path("out/clip_corrections.json").read_text())["categories"]
    assert category["keypoints"] == ["a", "b"]
    assert keep_corrected_frames(EarlierWork(Path("out")), "clip", truth).xy[5, 0, 0].tolist() == [
        3,
        4,
    ]


@pytest.mark.parametrize(
    ("names", "expected"), [(["neck", "hip", "knee"], [50, 50]), (["neck", "snout", "ear"], [3, 4])]
)
def test_one_shared_name_does_not_make_another_skeleton_the_same(truth, names, expected):
    xy = np.full((*truth.xy.shape[:2], 3, 2), 50.0)
    other = replace(truth, xy=xy, names=names, scores=None, edges=())
    pose = Pose({"neck": (3, 4), "snout": (5, 6), "tail": (7, 8)}, {})
    corrections = {frame_key(truth, 5): CorrectedFrame({0: pose}, "")}
    corrected, kept = apply_corrections(corrections, other, is_new=True)
    assert corrected.xy[5, 0, 0].tolist() == expected
    assert [each.decided for each in kept["000005"].poses.values() if each.decided] == [
        pose.decided
    ]


@pytest.mark.parametrize("first", ["a" * 64, ""], ids=["known", "unknown"])
def test_a_discovered_point_belongs_to_its_model(truth, first):
    def predict(tracks, model):
        kept = keep_corrected_frames(EarlierWork(Path("out")), "clip", tracks, model)
        OutputFolder(Path("out"), []).write("clip", kept, [], discovered_by=model)
        return ResultSession(TABLE).results.tracks.xy

    predict(truth, first)
    correct(ResultSession(TABLE), 5, [(3, 4), None], NOTHING, NOTHING)
    other = replace(truth, xy=truth.xy[:, :, ::-1])
    np.testing.assert_array_equal(predict(other, "b" * 64), other.xy)
    correct(ResultSession(TABLE), 5, [(7, 8), None], NOTHING, NOTHING)
    assert predict(replace(truth, xy=truth.xy + 0.3), "a" * 64)[5, 0, 0].tolist() == [3, 4]
    assert predict(other, "b" * 64)[5, 0, 0].tolist() == [7, 8]
    assert predict(other, "c" * 64)[5, 0, 0].tolist() == [7, 8]  # an export of the second


@pytest.mark.parametrize("format", ["csv", "tidy"])
def test_a_table_with_a_column_of_the_user_is_not_saved_over(truth, format):
    for _ in range(2):
        truth.save("mine.csv", format)
    header, rows = Path("mine.csv").read_text().split("\n", 1)
    Path("mine.csv").write_text(f"{header},behaviour\n{rows}")
    with pytest.raises(ValueError, match="Move it away"):
        truth.save("mine.csv", format)


def test_the_printed_line_makes_labels_of_the_corrected_frames_only(truth, monkeypatch, capsys):
    def visit(server, browser):
        session = server.handler.__self__
        correct(session, 7, [(20, 20), (30, 25)], [(70, 20), None], [(120, 20), "hidden"])
        correct(session, 9, [(21, 20), (31, 25)], [(71, 20), "hidden"], ["hidden"] * 2)

    write_switched(truth)
    monkeypatch.setattr(
        web_server, "create_server", lambda page, handler, port: Mock(handler=handler)
    )
    monkeypatch.setattr(web_server, "run_server", visit)
    assert main(["annotate", str(TABLE)]) == 0
    [command] = re.findall(r"keypoint-zoo (prepare .*)", capsys.readouterr().out)
    assert main([*shlex.split(command), "--workers", "0", "--size", "32"]) == 0
    session = AnnotationSession("data/clip_corrected", num_frames=0)
    assert (list(session.instances), session.unfinished) == ([(0, 7), (0, 9)], [(0, 7)])
    pixels = (session.instances[0, 9] + 1) / 2 * (160, 48) - 0.5
    np.testing.assert_allclose(pixels, [[(21, 20), (31, 25)], [(71, 20), [np.nan] * 2]], atol=0.01)


@pytest.mark.slow
def test_one_animal_is_corrected_in_the_browser(truth, monkeypatch):
    def visit(server, browser):
        with opened(server) as page:
            page.wait_for_selector("#note:has-text('=nose jumps')")
            assert page.evaluate("t") == 40
            page.keyboard.press("0")
            start, end = (locate(page, (np.add(p, 0.5) / (160, 48))) for p in ((70, 40), (60, 20)))
            page.mouse.click(*end)  # which moves nothing
            page.evaluate("pendingSaves")
            assert not Path("out/clip_corrections.json").exists()
            drag(page, start, end)
            page.keyboard.press("n")
            page.wait_for_selector("#status:has-text('no further doubtful frame')")

    xy = np.add.outer(np.arange(T), [[(20, 20), (5, 25)]]) * np.float32([1, 0]) + np.float32(
        [0, 20]
    )
    wrong = xy.copy()
    wrong[40, 0, 0] = 70, 40
    one = replace(truth, xy=wrong, scores=np.full((T, 1, 2), 0.9, np.float32), doubtful=())
    one.scores[40, 0, 0] = 0.8
    OutputFolder(Path("out"), []).write("clip", one, [])
    monkeypatch.setattr(web_server, "run_server", visit)
    assert main(["annotate", str(TABLE)]) == 0
    np.testing.assert_allclose(Tracks.load(TABLE).xy, xy, atol=0.3)


@pytest.mark.slow
def test_several_animals_are_corrected_in_the_browser(truth, video, monkeypatch, capsys):
    def go_to(page, t):
        page.fill("#frame", str(t))
        page.keyboard.press("Enter")
        page.wait_for_function(f"t === {t}")

    def visit(server, browser):
        with opened(server) as page:
            page.wait_for_selector(f"#progress:has-text('<b>clip/{SWITCH:06d}')")
            assert "<i>close" in page.inner_text("#note")
            page.click("#play")
            page.wait_for_function(f"t > {SWITCH + 1}")
            page.click("#play")
            go_to(page, SWITCH - 1)  # a frame too early
            page.click("#swap")
            page.wait_for_selector("#status:has-text('Swapped #1 and #3 from frame 69')")
            page.keyboard.press("Control+z")
            page.wait_for_selector("#status:has-text('Undid')")
            page.fill("#frame", str(SWITCH))  # without Enter
            page.click("#swap")
            page.wait_for_selector("#status:has-text('Swapped #1 and #3 from frame 70')")
            go_to(page, 0)
            page.click("#animals button:has-text('#2')")
            page.keyboard.press("Delete")
            go_to(page, 120)
            page.mouse.click(*locate(page, (0.25, 0.5)))  # the first one is absent
            page.evaluate("pendingSaves")
        assert sorted(Path("out").glob("*.mp4")) == [Path("out/clip_landmarks.outdated.mp4")]

    write_switched(truth)
    shutil.copy(video, "out/clip_landmarks.mp4")
    Path("out/clip_landmarks.slp").write_text("of an earlier run")
    monkeypatch.setattr(web_server, "run_server", visit)
    assert main(["annotate", str(TABLE), "--json"]) == 0
    result = json.loads(capsys.readouterr().out)
    assert (result["swaps"], [Path(file).suffix for file in result["outdated"]]) == (1, [".slp"])
    expected = truth.xy.copy()
    expected[0, 1], expected[120, 0, 0] = np.nan, (39.5, 23.5)
    np.testing.assert_allclose(Tracks.load(TABLE).xy, expected, atol=0.3)
    (overlay,) = Path("out").glob("*.mp4")
    assert overlay.name == "clip_landmarks.mp4"
    x, y = truth.xy[120, 1, 0].round().astype(int)
    assert VideoReader(overlay).read(120)[y, x].max() > 80
