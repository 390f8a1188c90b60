"""A suggested command keeps a path in one word."""

import re
import shlex
import sys

import pytest

from components.data.store.reader import prepare_hint
from registry.config.options import format_option, parse_options
from registry.errors import ConfigError
from registry.io import checkpoint
from tests.support.cases import for_each
from tests.support.readers.walking_mouse import POINTS, write_frames, write_table
from zoo.cli import main
from zoo.tracking.training.labels.label_table import open_labelled

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="shlex splits as sh does")


def words(text):
    return shlex.split(re.search(r"keypoint-zoo (.*?)(`|, or|$)", str(text), re.M)[1])


@for_each("text", ["data/mine", "my data", "a,b", "2024", "none", "Ann's $HOME"])
def test_an_option_is_read_back_as_its_text(text):
    assert parse_options(shlex.split(format_option("root", text))) == {"root": text}


def test_the_commands_after_prepare(tmp_path, capsys):
    out = str(tmp_path / "Ann's mice")
    command = ["prepare", "video", str(write_frames(tmp_path / "frames")), "--workers", "0"]
    command += ["--set", "autocrop=false"]
    assert main([*command, "--out", out]) == 0
    annotate, train = (
        line for line in capsys.readouterr().out.splitlines() if "keypoint-zoo " in line
    )
    assert words(annotate)[:3] == ["annotate", out, "--points"]
    assert words(train)[-1] == f"data.train.root={out}"
    with pytest.raises(ConfigError) as raised:
        open_labelled(out, None)
    assert words(raised.value) == ["annotate", out]
    labels = write_table(tmp_path / "labels.csv", POINTS)
    assert main([*command, f"annotations={labels}", "--out", f"{out} 2"]) == 0
    assert words(capsys.readouterr().out) == ["fit", f"{out} 2", "--out", "work_dirs/Ann's mice 2"]


def test_the_commands_for_what_is_missing(tmp_path):
    assert words(prepare_hint("my data/kth"))[-1] == "my data/kth"
    with pytest.raises(ConfigError) as raised:
        checkpoint.load(tmp_path / "my run/last.pth")
    assert words(raised.value)[-1] == str(tmp_path / "my run")
