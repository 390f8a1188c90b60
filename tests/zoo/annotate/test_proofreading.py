"""Swapping individuals in the results of a recording: the files, the command and the page."""

import json
import os
import shutil
from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np
import pytest

from components.data.formats import result_formats
from components.data.formats.frame_names import FrameNames
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from registry.instances import PossibleIdSwitch
from tests.support.browser import opened
from zoo.annotate.proofreading import ProofreadingSession
from zoo.cli import main, web_server
from zoo.results.output_folder import OutputFolder
from zoo.results.tracks import Tracks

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
    before, session = contents(), ProofreadingSession(TABLE)
    swap(session)
    assert contents() == write_true(truth, formats) != before
    with np.load("out/clip_landmarks.npz") as arrays:
        for key in ("xy", "scores", "times", "names", "edges", "fps"):
            np.testing.assert_array_equal(arrays[key], getattr(truth, key))
    np.testing.assert_array_equal(ProofreadingSession(TABLE).results.tracks.xy, truth.xy)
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
    swap(ProofreadingSession(TABLE))
    np.testing.assert_array_equal(sleap_io.load_slp("out/clip_landmarks.slp").numpy(), truth.xy)
    with NWBHDF5IO("out/clip_landmarks_individual3.nwb") as file:
        series = file.read().processing["behavior"]["PoseEstimation"].pose_estimation_series
        np.testing.assert_array_equal(series["=nose"].data, truth.xy[:, 2, 0])
        np.testing.assert_array_equal(series["=nose"].timestamps, truth.times)


def test_frames_are_exact_in_any_order(truth):
    write_switched(truth)
    session = ProofreadingSession(TABLE)
    for t in (125, 124, 0, 1, 40, 129, 3, 110, 1):
        data = np.frombuffer(session.handle_request(f"/image/{t}", None), np.uint8)
        assert cv2.imdecode(data, cv2.IMREAD_GRAYSCALE).mean(axis=0).argmax() == t
    with pytest.raises(LookupError):
        session.handle_request(f"/image/{T}", None)


@pytest.mark.parametrize("body", [[1, 1, 0], [0, 3, 0], [-1, 0, 0], [0, 1, T], [0, 1, -1]])
def test_an_impossible_swap(body, truth):
    with pytest.raises(ValueError, match="from 0 to"):
        truth.swapped(*body)


def test_a_failed_write_replaces_nothing(truth, monkeypatch):
    def fail(path, labels):
        raise OSError("disk full")

    write_switched(truth, ["tidy"])
    before, session = contents(), ProofreadingSession(TABLE)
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
        with pytest.raises(OSError, match="some files lack it"):
            swap(ProofreadingSession(TABLE))
    ProofreadingSession(TABLE)
    assert contents() == write_true(truth, ["tidy"])


@pytest.mark.slow
@pytest.mark.parametrize("name", ["clip_landmarks.csv", "clip_landmarks.json"])
def test_a_file_that_the_user_has_edited_is_not_overwritten(name, truth):
    write_switched(truth, ["coco"])
    session, file = ProofreadingSession(TABLE), Path("out", name)
    file.write_bytes(file.read_bytes() + b"my note")
    before = contents()
    for action in (lambda: swap(session), lambda: ProofreadingSession(TABLE)):
        with pytest.raises(ValueError, match=f"{name}' was changed"):
            action()
    assert contents() == before
    file.rename("mine")
    swap(ProofreadingSession(TABLE))
    assert contents() == write_true(truth, ["coco"])


def test_a_second_page_does_not_undo_the_first(truth):
    write_switched(truth)
    first, second = ProofreadingSession(TABLE), ProofreadingSession(TABLE)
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
    session = ProofreadingSession(TABLE, "moved")
    data = np.frombuffer(session.handle_request("/image/99", None), np.uint8)
    assert cv2.imdecode(data, cv2.IMREAD_GRAYSCALE).mean() == pytest.approx(99, abs=0.5)
    assert swap(session)["unmanaged"] == ["clip_landmarks"]


def test_errors_say_what_to_do(truth, capsys):
    def error(*arguments):
        assert main(["annotate", "--no-browser", *map(str, arguments)]) != 0
        return " ".join(capsys.readouterr().err.split())

    assert "there is no table" in error(TABLE)
    write_switched(replace(truth, source="gone.mp4"))
    assert "Give the video with --video" in error(TABLE)
    write_video("other.mp4", np.zeros((3, 48, 160, 3), np.uint8), 20)
    assert "has 3 frames" in error(TABLE, "--video", "other.mp4")
    assert "not named NAME_landmarks.csv" in error("out/clip_doubtful.csv")
    assert "are for a dataset" in error(TABLE, "--points", "nose")
    assert "--video is for a result" in error("out", "--video", "other.mp4")
    Path("out/clip_tracks.npz").write_bytes(Path("out/clip_tracks.npz").read_bytes()[:999])
    assert "is damaged" in error(TABLE)
    OutputFolder(Path("out"), []).write("clip", truth.individual(0), [])
    assert "if it has tracked several individuals" in error(TABLE)


@pytest.mark.slow
def test_a_swap_is_corrected_in_the_browser(truth, video, monkeypatch, capsys):
    def proofread(server, browser):
        with opened(server) as page:
            page.wait_for_selector("#progress:has-text('<b>clip/000000')")
            page.click("#play")
            page.wait_for_function("t > 1")
            page.click("#moments button:has-text('<i>close')")
            page.wait_for_function(f"t === {SWITCH} && !playback")
            page.keyboard.press(",")
            page.wait_for_function(f"t === {SWITCH - 1}")
            page.keyboard.press("s")  # a frame too early
            page.wait_for_selector("#status:has-text('Swapped 1 and 3 from frame 69')")
            page.click("#undo")
            page.wait_for_selector("#status:has-text('Undid')")
            page.click("#forward")
            page.wait_for_function(f"t === {SWITCH}")
            page.click("#swap")
            page.wait_for_selector("#status:has-text('Swapped 1 and 3 from frame 70')")
            assert page.evaluate("frame.points") == truth.xy[SWITCH].tolist()
            assert page.locator("#moments button").last.inner_text().startswith("Frame 90: 1 and 2")
        assert sorted(Path("out").glob("*.mp4")) == [Path("out/clip_landmarks.outdated.mp4")]

    write_switched(truth)
    shutil.copy(video, "out/clip_landmarks.mp4")
    Path("out/clip_landmarks.slp").write_text("of an earlier run")
    monkeypatch.setattr(web_server, "run_server", proofread)
    assert main(["annotate", str(TABLE), "--json"]) == 0
    result = json.loads(capsys.readouterr().out)
    assert (result["swaps"], [Path(file).suffix for file in result["outdated"]]) == (1, [".slp"])
    assert contents().items() >= write_true(truth).items()
    (overlay,) = Path("out").glob("*.mp4")
    assert overlay.name == "clip_landmarks.mp4"
    x, y = truth.xy[120, 1, 0].round().astype(int)
    assert VideoReader(overlay).read(120)[y, x].max() > 80
