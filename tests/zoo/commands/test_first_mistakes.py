"""What a newcomer gets wrong on the way from a video to its points is answered with the remedy."""

from pathlib import Path

import pytest

from tests.support.readers.walking_mouse import POINTS, write_frames, write_table
from zoo.cli import main
from zoo.tracking.annotate.session import AnnotationSession

PREPARE = ["prepare", "video", "frames", "--out", "data/mouse", "--workers", "0"]
PREPARE += ["--set", "autocrop=false"]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_frames(tmp_path / "frames")


def touch(*files):
    for file in map(Path, files):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()


@pytest.mark.parametrize(
    ("command", "code", "message"),
    [
        ("prepare clip.mp4", 2, "as in `keypoint-zoo prepare video clip.mp4`"),
        ("prepare frames", 2, "as in `keypoint-zoo prepare video frames`"),
        ("prepare video day 1.mp4", 2, "there is no 'day' in the current folder"),
        ("annotate clip.mp4 --points a", 2, "Run `keypoint-zoo prepare video clip.mp4 --out"),
        ("annotate data/rat --points a", 2, "not a prepared set: there is no such folder"),
        ("fit clip.mp4", 2, "Run `keypoint-zoo prepare video clip.mp4 --out"),
        ("predict clip.mp4 runs/done --out p", 3, "Give the model first"),
        ("predict data/set frames --out p", 2, "is a prepared set, not a model"),
        ("predict runs/begun frames --out p", 2, "'runs/begun' has no model yet"),
        ("predict runs/mouse frames --out p", 2, "The models in 'runs' are: done."),
        ("predict owner/name frames --out p", 2, "write 'hf:owner/name'"),
    ],
)
def test_a_wrong_path_is_explained(command, code, message, capsys):
    touch("clip.mp4", "data/set/frames.sqlite", "runs/begun/fit.log", "runs/done/last.pth")
    assert main(command.split()) == code
    assert message in capsys.readouterr().err


def test_prepare_counts_the_labels_and_names_the_next_step_each_time(capsys):
    write_table(Path("labels.csv"), POINTS)
    frames, keypoints, _ = POINTS.shape
    for _ in range(2):
        assert main([*PREPARE, "annotations=labels.csv"]) == 0
        lines = capsys.readouterr().out.splitlines()
        assert f"labelled frames: {frames}; keypoints: {keypoints}" in lines
        assert lines[-1] == "next: keypoint-zoo fit data/mouse --out work_dirs/mouse"


def test_annotate_suggests_a_fit_once_there_are_labels_and_into_a_free_folder(monkeypatch, capsys):
    monkeypatch.setattr("zoo.cli.web_server.run_server", lambda server, **_: server.server_close())
    assert main(PREPARE) == 0

    def last_line():
        assert main(["annotate", "data/mouse", "--points", "nose", "--frames", "1"]) == 0
        return capsys.readouterr().out.splitlines()[-1]

    assert last_line().endswith("0 frames have points")
    AnnotationSession("data/mouse", ["nose"], 1).set_instances(0, 0, [[[0.5, 0.5]]])
    assert last_line() == "next: keypoint-zoo fit data/mouse --out work_dirs/mouse"
    touch("work_dirs/mouse/fit.log")
    assert last_line() == "next: keypoint-zoo fit data/mouse --out work_dirs/mouse_2"
