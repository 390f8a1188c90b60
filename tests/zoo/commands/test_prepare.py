"""keypoint-zoo prepare and check, as typed: answers, faults, and what a config asks for."""

import json
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import cv2
import numpy as np
import pytest

from components.data.media.video_writer import write_video
from components.data.store.reader import STORE_FILE, FrameStore
from components.datasets.frames import Frames
from registry.roles import READERS
from zoo.cli import main


def run_cli(capsys, *args):
    code = main([str(word) for word in args])
    message = capsys.readouterr()
    return code, message.out, message.err


@pytest.mark.slow
def test_a_dataset_is_prepared_and_checked(release, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    args = ("prepare", "kth", "--raw", release("kth"), "--size", 32, "--workers", 0)
    code, out, _ = run_cli(capsys, *args)
    assert (code, out) == (0, "data/kth: 176 frames in 7 clips, 7 new\n")
    code, out, _ = run_cli(capsys, *args)
    assert (code, out) == (0, "data/kth: 176 frames in 7 clips, 0 new\n")
    code, out, _ = run_cli(capsys, "check-data", "data/kth")
    assert code == 0
    assert "train  4      85      0\n" in out
    assert "note: the set has 7 of the 2391 clips of the release." in out
    assert (
        "affects drnet_kth, drnet_kth_forecast, factorized_kth, forecast_kth, savp_kth, svg_kth\n"
        in out
    )
    assert out.endswith("no errors\n")


def test_an_error_about_a_label_file_begins_with_the_file(tmp_path, capsys):
    video, labels = tmp_path / "clip.mp4", tmp_path / "labels.csv"
    write_video(video, np.zeros((3, 16, 16, 3), np.uint8), 25)
    labels.write_text("file,nose_x,nose_y\n")
    args = ("--set", f"annotations={labels}", "--out", tmp_path / "set")
    code, _, error = run_cli(capsys, "prepare", "video", video, *args)
    assert code
    assert f"error: '{labels}'" in error


def test_check_finds_damage_and_points_outside(prepared, tmp_path, capsys):
    shutil.copytree(prepared("penn_action"), tmp_path / "set")
    with closing(sqlite3.connect(tmp_path / "set" / STORE_FILE)) as database, database:
        [image] = database.execute("SELECT image FROM frames WHERE number = 5").fetchone()
        broken = image[:200] + b"\0" + image[201:]
        database.execute("UPDATE frames SET image = ? WHERE number = 5", (broken,))
        database.execute("UPDATE frames SET points = replace(points, '[20', '[2000')")
    code, out, _ = run_cli(capsys, "check-data", tmp_path / "set")
    assert code == 1
    assert "error: damaged images: 1, such as frame 1 of 'squat/0002'." in out
    assert "keypoints lie outside what is shown" in out
    assert "no errors" not in out


def test_an_interrupted_set_is_called_incomplete(prepared, tmp_path, capsys):
    shutil.copytree(prepared("mgif"), tmp_path / "set")
    with closing(sqlite3.connect(tmp_path / "set" / STORE_FILE)) as database, database:
        database.execute("DELETE FROM about WHERE key = 'complete'")
    code, out, _ = run_cli(capsys, "check-data", tmp_path / "set")
    assert code == 1
    assert "error: it is not complete" in out


def test_data_read_as_released_are_tried_and_linked(release, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    code, out, _ = run_cli(capsys, "prepare", "celeba", "--raw", release("celeba"))
    assert code == 0
    assert "data/celeba: mafl_test has 2 items" in out
    assert (tmp_path / "data/celeba").resolve() == release("celeba").resolve()
    assert run_cli(capsys, "check-data", "data/celeba")[0] == 0
    code, _, err = run_cli(capsys, "prepare", "celeba", "--raw", release("kth"), "--out", "other")
    assert code == 2
    assert "Download CelebA's aligned images" in err


def test_the_list_has_every_dataset(capsys):
    code, out, _ = run_cli(capsys, "prepare", "--list", "--json")
    assert code == 0
    rows = {row["name"]: row for row in json.loads(out)["sets"]}
    assert len(rows) == len(READERS.names()) + 4
    assert "keypointgan_h36m_full" in rows["h36m"]["configs"]
    code, out, _ = run_cli(capsys, "prepare", "--list", "bair")
    assert "  then     keypoint-zoo prepare bair --raw FOLDER --out data/bair" in out
    assert max(map(len, out.splitlines())) <= 80


@pytest.mark.parametrize(
    ("config", "name"),
    [("keypointgan_h36m_full", "h36m"), ("fomm_vox", "vox"), ("keypointgan_300w", "ibug_300w")],
)
def test_a_config_without_its_data_names_the_command(config, name, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(
        "registry.training.trial.preflight._fetch_weights",
        lambda stage: pytest.fail("downloads before it looks for the data"),
    )
    code, _, err = run_cli(capsys, "train", config)
    assert code == 2
    assert f"Run `keypoint-zoo prepare {name} --raw FOLDER --out data/{name}`" in err


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (("prepare",), "no dataset is named"),
        (("prepare", "kht"), "there is no name 'kht'. Did you mean 'kth'?"),
        (("prepare", "kth"), "prepare kth needs --raw"),
        (("prepare", "kth", "--raw", "nowhere"), "there is no person*_uncomp.avi in 'nowhere'"),
        (("prepare", "kth", "--raw", ".", "--device", "cpu"), "prepare kth takes no --device"),
        (("prepare", "flow", "x", "--size", "3"), "prepare flow takes no --size"),
        (("prepare", "kth", "--raw", ".", "--set", "persons=3"), "persons"),
        (("prepare", "kth", "--raw", ".", "--set", "test_persons=3"), "test_persons"),
        (("check-data", "."), "'.' is not a prepared set. Make one with `keypoint-zoo prepare`."),
    ],
)
def test_wrong_words(args, message, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    code, _, err = run_cli(capsys, *args)
    assert code == 2
    assert message in err
    assert not (tmp_path / "data").exists()


@pytest.mark.slow
def test_clips_of_one_name_are_not_confused(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    from tests.support.tiny.recordings import animal, floor, walk

    for day in ("monday", "tuesday"):
        write_video(tmp_path / day / "cam.mp4", [animal(floor(), *walk(t)) for t in range(20)], 25)
    args = ("prepare", "video", "--out", "set", "--workers", 0, "--finder", "motion")
    assert run_cli(capsys, *args, "monday/cam.mp4")[0] == 0
    code, _, err = run_cli(capsys, *args, "tuesday/cam.mp4")
    assert code == 2
    assert "'set' has a clip 'cam' of another file" in err
    assert FrameStore("set", 16).lengths.tolist() == [20]


def test_options_may_be_given_one_by_one(tmp_path, monkeypatch, capsys):
    """A second --set adds to the first one."""
    monkeypatch.chdir(tmp_path)
    Path("walk").mkdir()
    for t in range(2):
        cv2.imwrite(f"walk/{t}.png", np.full((20, 24, 3), 40 * t, np.uint8))
    Path("points.csv").write_text("file,nose_x,nose_y\nwalk/1.png,3,4\n")
    args = ("--set", "annotations=points.csv", "--set", "autocrop=false")
    assert main(["prepare", "video", "walk", *args, "--out", "set"]) == 0
    capsys.readouterr()
    assert len(Frames(root="set", image_size=16, labelled_only=True, pair="same")) == 1
    with pytest.raises(ValueError, match=r"no frame of 'set' \(half='first'\) is annotated"):
        Frames(root="set", image_size=16, labelled_only=True, pair="same", half="first")


@pytest.mark.slow
def test_labelled_frames_beside_a_recording_without_labels(tmp_path, monkeypatch):
    """The recording is what `name` also learns from."""
    monkeypatch.chdir(tmp_path)
    for folder, side in (("labelled", 24), ("walk", 30)):
        Path(folder).mkdir()
        for t in range(3):
            cv2.imwrite(f"{folder}/{folder[0]}{t}.png", np.full((20, side, 3), 40 * t, np.uint8))
    Path("points.csv").write_text("file,nose_x,nose_y\nl1.png,3,4\n")
    args = ("--set", "annotations=points.csv", "autocrop=false", "--out", "set")
    assert main(["prepare", "video", "walk", "labelled", *args]) == 0
    data = FrameStore("set", 16)
    assert data.lengths.tolist() == [3, 3]
    assert data.labelled.tolist() == [4]


@pytest.mark.slow
def test_images_of_several_sizes_are_no_recording(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("album").mkdir()
    for side in (20, 24):
        cv2.imwrite(f"album/{side}.png", np.zeros((20, side, 3), np.uint8))
    Path("album/notes.txt").write_text("no picture")
    code, _, err = run_cli(capsys, "prepare", "video", "album", "--out", "set")
    assert code == 2
    assert "the images have different sizes" in err
    whole = ("prepare", "video", "album", "--out", "set", "--set", "autocrop=false")
    assert run_cli(capsys, *whole)[0] == 0
    assert FrameStore("set", 16).lengths.tolist() == [2]


def test_every_unreadable_recording_is_named(tmp_path, capsys):
    folder = tmp_path / "videos"
    folder.mkdir()
    write_video(folder / "good.mp4", [np.full((32, 32, 3), 8 * t, np.uint8) for t in range(8)], 25)
    broken = [f"broken_{number}.mp4" for number in range(7)]
    for name in broken:
        (folder / name).write_bytes(b"not a video")
    flags = ["--out", tmp_path / "set", "--workers", "0", "--set", "autocrop=false"]
    code, out, err = run_cli(capsys, "prepare", "video", folder, *flags)
    assert code == 0
    assert [name for name in broken if name not in out + err] == []
