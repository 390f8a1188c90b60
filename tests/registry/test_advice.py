import warnings
from pathlib import Path

import numpy as np
import pytest

from registry.advice import advise_for, public_function
from registry.findings import Finding, warn
from registry.runtime.progress import write_line


@public_function
def refuse(
    message,
    crop: bool = False,
    out=None,
    subject=None,
    options=None,
    frames=None,
    num_individuals=1,
):
    raise ValueError(message)


def read_error(message):
    with pytest.raises(ValueError) as caught:
        refuse(message)
    return str(caught.value)


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        ("Add --crop: it helps, or --no-crop.", "Add crop=True: it helps, or crop=False."),
        ("Give another --out. Then wait.", "Give another `out`. Then wait."),
        ("no --subject lies there", "no `subject` lies there"),
        ("Use --subject NUMBER, or --subject all.", "Use subject=NUMBER, or subject='all'."),
        ("add --subject X,Y: a pixel", "add subject='X,Y': a pixel"),
        ("the model's --individuals 2 isn't it", "the model's num_individuals=2 isn't it"),
        ("give --set autocrop=false.", "give options={'autocrop': False}."),
        ("add --cfg-options rotation=180", "add options={'rotation': 180}"),
        ("--frames 9:3 is empty", "frames=slice(9, 3) is empty"),
    ],
)
def test_flags_become_arguments(message, expected):
    assert read_error(message) == expected


@pytest.mark.parametrize(
    "message",
    [
        "Run `keypoint-zoo fit DATA --out DIR`.",
        "Train first: keypoint-zoo train a.py --out runs",
        "there is no 'my --crop clip.mp4', and no day--out.mp4",
        "Give --license.",
    ],
)
def test_commands_names_and_other_flags_stay(message):
    assert read_error(message) == message


def test_a_command_keeps_its_flags():
    with advise_for({}):
        assert read_error("Add --crop.") == "Add --crop."


def test_a_generator_rewords_only_its_own_lines_and_warnings(capsys):
    @public_function
    def generate(crop: bool = False):
        write_line("Add --crop.")
        warn(Finding("hint", "Add --crop."))
        yield

    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        for _ in generate():
            write_line("My --crop.")
    assert capsys.readouterr().err == "Add crop=True.\nMy --crop.\n"
    assert str(caught[0].message) == "Add crop=True."
    assert caught[0].message.finding.code == "hint"


def test_numpy_numbers_and_results_arrive_as_plain_values():
    class Result:
        def __fspath__(self):
            return "run"

    values = public_function(lambda a, b, c: (a, b, c))(np.int64(2), np.float32(0.1), c=Result())
    assert repr(values) == repr((2, 0.1, Path("run")))
