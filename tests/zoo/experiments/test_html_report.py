"""The page about a model: whole in one file, and plain about what is wrong."""

import re

from tests.support.runs import write_config
from zoo.cli import main
from zoo.experiments.html_report import diagnose


def row(protocol, value, baselines=None, **extra):
    return {
        "protocol": protocol, "value": value, "unit": "%", "higher_is_better": False,
        "baselines": baselines or {}, "extra": extra, "interval": [value, value],
    }  # fmt: skip


def test_a_simple_method_that_does_as_well_is_named():
    others = {"predict_mean": 9.0, "ridge_on_pixels": 4.0, "untrained": 1.0}
    better, worse, ridged = diagnose(
        [
            row("a", 3.0, others),
            row("b", 5.0, others),
            row("c", 5.0, others, **{"with ridge": 2.0}),
        ],
        [],
    )
    assert (
        better == "a: 3 %, better than ridge on pixels (4), the best of what it was compared with."
    )
    assert worse == "b: 5 %, no better than ridge on pixels (4). Do not rely on it."
    assert ridged.startswith("c: 2 %, better than ridge on pixels (4)")


def test_useless_landmarks_are_told():
    bad = row("health", 50.0, **{"dead": 2.0, "duplicates": 0.0, "on the background": 1.0})
    shaky = row("jitter", 1.0, **{"jitter per movement": 1.6})
    lines = [*diagnose([], [bad, shaky, row("equivariance", 60.0)])]
    assert [line.split(":")[0] for line in lines] == [
        "Landmarks that hardly move",
        "Landmarks on the background",
        "Landmarks tremble from frame to frame. Smooth them",
        "Landmarks leave their places when the picture is turned or shifted. Train longer.",
    ]
    fine = row("health", 0.0, **{"dead": 0.0, "duplicates": 0.0, "on the background": 0.0})
    assert [*diagnose([], [fine])] == ["Every landmark moves, with what moves in the picture."]


def test_the_page_of_a_run_and_of_an_entry(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    words = ["train", str(write_config(tmp_path)), "--work-dir", "run<1>"]
    assert main([*words, "--cfg-options", "train.iterations=2"]) == 0
    assert main(["report", "run<1>"]) == 0
    assert main(["report", "keypointgan-puppets", "--out", "entry.html"]) == 0
    for file, title, pictures in (
        (tmp_path / "run<1>" / "report.html", "run&lt;1&gt;", 4),
        (tmp_path / "entry.html", "keypointgan-puppets", 1),
    ):
        text = file.read_text()
        assert f"<h1>{title}</h1>" in text
        assert text.count('src="data:image/') == text.count("src=") == pictures
        assert not re.search(r"https?://|href=", text)  # nothing is fetched
        assert "mean pose" in text or "predict mean" in text
    assert "Do not rely on it." in capsys.readouterr().out  # after two iterations
