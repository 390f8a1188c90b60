"""`benchmark.py commands`: which commands run, in which order, and what is made of their times."""

import contextlib
import io
import json
import runpy
import sys
import tempfile

import pytest

import zoo.cli
from registry import load_config
from tests.support.runs import ROOT
from tools.benchmark import main
from tools.benchmarks import whole_commands
from tools.benchmarks.processes import Checkout, Finished


@pytest.mark.exhaustive
def test_the_real_commands_run_and_fill_the_tables(tmp_path, monkeypatch, capsys):
    """They run in this process, which saves importing torch; each is said to take half a second."""
    steps = {}

    def run_here(_, *words, stdin=""):
        words, out = list(map(str, words)), io.StringIO()
        with monkeypatch.context() as patch, contextlib.redirect_stdout(out):
            patch.chdir(tempfile.mkdtemp(dir=tmp_path))
            patch.setattr(sys, "stdin", io.StringIO(stdin))
            patch.setattr(sys, "argv", words)
            if words[0] == "-m":
                assert zoo.cli.main(words[2:]) == 0
            elif "serve" in words:
                assert main(words[1:]) == 0
            else:
                runpy.run_path(words[0], run_name="__main__")
        if "serve" in words:
            (steps[words[-1]],) = json.loads(out.getvalue().splitlines()[-1])["seconds"]
        return Finished(out.getvalue(), 0.5, 0.7, 300)

    monkeypatch.setattr(Checkout, "run", run_here)
    for name, value in {"NUM_CLIP_FRAMES": 12, "NUM_WARM_UP_STEPS": 0, "NUM_STEPS": 1}.items():
        monkeypatch.setattr(whole_commands, name, value)
    assert main(["commands", "--rounds", "1", "--json", str(tmp_path / "b.json")]) == 0

    document = json.loads((tmp_path / "b.json").read_text())
    assert document["video"] == {"name": "generated", "frames": 12, "width": 640, "height": 480}
    rates = [row["current"].get("frames_per_second") for row in document["commands"].values()]
    assert rates == [24, None] + [24] * 5 + [None]  # animate takes no longer than for one frame
    cfg = load_config("keypointgan_puppets")
    configs = {"keypointgan_puppets": cfg, **cfg.get("origins", {})}
    total = sum(config["train"]["iterations"] * steps[name] for name, config in configs.items())
    training = document["training"]["train keypointgan_puppets"]["current"]
    assert training["seconds"] == pytest.approx(total)
    assert training["seconds_per_step"] == steps["keypointgan_puppets"]
    # if the detector missed the generated animal, the times would lack the landmarks
    assert document["latency"]["zoo.LivePredictor"]["current"]["found"] == 1
    text = " ".join(capsys.readouterr().out.split())
    assert "prepare video 24 17 0.5 s 0.7 s 300 MiB" in text
    assert "speed-up" not in text


def test_variants_take_turns_and_their_medians_are_compared():
    order, times = [], iter([2, 9, 50, 6, 1, 3])

    def measure(name):
        order.append(name)
        seconds = next(times)
        return {"seconds": seconds, "processor": seconds + 2}

    row = {name: lambda name=name: measure(name) for name in ("current", "baseline")}
    results = whole_commands.run_in_turns({"row": row}, 3, lambda _: None)
    assert order == ["current", "baseline"] * 3
    assert results["row"] == {
        "current": {"seconds": 2, "processor": 4, "speedup": 3, "processor_speedup": 2},
        "baseline": {"seconds": 6, "processor": 8},
    }


def test_a_peer_and_a_baseline_take_turns_with_the_model(tmp_path, monkeypatch, capsys):
    calls, other = [], tmp_path.resolve()
    (other / "zoo").mkdir()
    (other / "zoo/__main__.py").touch()

    def record(checkout, *words, stdin=""):
        words = list(map(str, words))
        replies = {"write_first_frame": [64, 48], "decode": 30}
        reply = replies.get(words[1], True)
        calls.append((checkout.root, words))
        return Finished(json.dumps(reply), 2.0, 2.0, 100)

    monkeypatch.setattr(Checkout, "run", record)
    peer = f'other="{sys.executable}" track --input {{video}}'
    options = ["--model", "new", "--baseline", str(other), "--individuals", "2", "--peer", peer]
    assert main(["commands", "--only-model", "--rounds", "2", *options]) == 0
    clip, timed = calls[1][1][2], calls[6:]
    assert timed[:6] == timed[6:]
    assert [(root, words[3]) for root, words in timed[1:5]] == [(ROOT, "new"), (other, "new")] * 2
    assert timed[1][1][4:8] == [clip, "--individuals", "2", "--no-video"]
    assert timed[5] == (None, ["track", "--input", clip])
    assert "other 15 15 2.0 s" in " ".join(capsys.readouterr().out.split())


def test_a_folder_of_videos_is_timed_as_one_input(tmp_path, monkeypatch):
    calls = []

    def record(checkout, *words, stdin=""):
        calls.append(words := list(map(str, words)))
        replies = {"write_first_frame": [64, 48], "decode": 30}
        return Finished(json.dumps(replies.get(words[1], True)), 2, 2, 1)

    monkeypatch.setattr(Checkout, "run", record)
    for name in ("a.mp4", "b.avi", "notes.txt"):
        (tmp_path / name).touch()
    options = ["--only-model", "--rounds", "1", "--model", "new", "--video", str(tmp_path)]
    assert main(["commands", *options]) == 0
    assert calls[2][1:] == ["decode", str(tmp_path / "a.mp4"), str(tmp_path / "b.avi")]
    assert calls[-1][2:5] == ["predict", "new", str(tmp_path)]


def test_animation_is_timed_without_its_first_frame(monkeypatch, capsys):
    def record(checkout, *words, stdin=""):
        replies = {"model_task": "motion-transfer", "write_first_frame": [64, 48], "decode": 101}
        seconds = 14.0 if "animate" in words and str(words[5]).endswith(".mp4") else 10.0
        return Finished(json.dumps(replies.get(words[1])), seconds, seconds, 100)

    monkeypatch.setattr(Checkout, "run", record)
    assert main(["commands", "--rounds", "1", "--model", "flow-portraits"]) == 0
    assert "animate 25 25 14.0 s" in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["commands", "--video", "missing.mp4"], "'missing.mp4' is not a file"),
        (["commands", "--baseline", str(ROOT / "docs")], "Give the folder of a checkout"),
        (["commands", "--batch", "4"], "Leave out"),
        (["commands", "--peer", "other=track clip.mp4"], "with {video} in the command"),
        (["commands", "--peer", "other=no-such-program {video}"], "is no program"),
        (["ops", "--video", "clip.mp4"], "belong to `benchmark.py commands`"),
    ],
)
def test_bad_options_are_refused(words, message, capsys):
    assert main([*words]) == 2
    assert message in capsys.readouterr().err
