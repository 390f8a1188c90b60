"""zoo.train and zoo.evaluate, as a notebook calls them."""

import json
import os
import random
import signal
from pathlib import Path

import numpy as np
import pytest
import torch
from PIL import Image

import registry
import zoo
from components.hooks.progress import Progress
from registry import ConfigError
from tests.support.runs import SHORTEST, write_config
from zoo.cli import main

pytestmark = pytest.mark.slow
ON_PHOTOS = SHORTEST.replace(
    "train=frames", 'train=dict(type="datasets/frames", root="absent", image_size=32)'
)


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_config(tmp_path, text=ON_PHOTOS)
    Path("photos").mkdir()
    for index, image in enumerate(np.random.default_rng(0).integers(256, size=(8, 32, 32, 3))):
        Image.fromarray(image.astype(np.uint8)).save(f"photos/{index}.jpg")


def assert_same_weights(first, second):
    weights = [zoo.load(run).state_dict() for run in (first, second)]
    torch.testing.assert_close(*weights, rtol=0, atol=0)


def process_state():
    generators = torch.get_rng_state().tolist(), random.getstate()
    return generators, torch.get_num_threads(), signal.getsignal(signal.SIGINT)


def test_it_gives_the_weights_and_scores_of_the_commands(capsys):
    before = process_state()
    run = zoo.train("tiny.py", Path("photos"), options={"train.seed": np.int64(3)})
    assert process_state() == before
    assert "keypoint-zoo " not in "".join(capsys.readouterr())
    assert Path(run) == Path("work_dirs/tiny")
    assert "iterations=2, equivariance=" in repr(run)

    options = ["--cfg-options", "data.train.root=photos", "train.seed=3"]
    assert main(["train", "tiny.py", "--work-dir", "shell", *options]) == 0
    assert_same_weights(run, "shell")
    [row] = json.loads(Path("shell/metrics.json").read_text())
    model = zoo.load(run, train=True)
    for scores in (run.scores, zoo.evaluate(run), zoo.evaluate(model)):
        assert scores[0]["value"] == pytest.approx(row["value"])
        assert f"{row['value']:.3f}" in repr(scores)
    assert model.training
    assert zoo.evaluate(run, "photos")[0]["n"] == 8
    with pytest.raises(ConfigError, match="'photos' has no labels"):
        zoo.evaluate(run, "photos", protocol="imm_photos:regression")
    assert "health" in repr(zoo.evaluate(run, "photos", without_labels=True))


def test_an_interrupted_call_resumes_exactly(monkeypatch):
    whole = zoo.train("tiny.py", "photos", work_dir="whole")
    with monkeypatch.context() as patch:
        patch.setattr(
            Progress, "before_train_iter", lambda *_, **__: signal.raise_signal(signal.SIGINT)
        )
        with pytest.raises(KeyboardInterrupt, match="resume=True"):
            zoo.train("tiny.py", "photos")
    with pytest.raises(ConfigError, match="resume=True"):
        zoo.train("tiny.py", "photos")
    job = registry.train(registry.load_config("tiny.py", data="photos"), resume=True)
    assert_same_weights(job.work_dir, whole)
    assert zoo.train("tiny.py", "photos", resume=True).iterations == 2
    longer = zoo.train(whole, resume=True, options={"train.iterations": 3})
    assert (os.fspath(longer), longer.iterations) == ("whole", 3)


def test_wrong_arguments_are_named():
    for arguments, message in (
        (("face_finder", "photos"), "cannot learn from 'photos'"),
        (("tiny.py", "clip.mp4"), "'clip.mp4' is no file or folder"),
        (("tiny.py", ["photos"]), "not a list"),
        ((torch.nn.Identity(),), "is no config"),
    ):
        with pytest.raises(ConfigError, match=message):
            zoo.train(*arguments)
    with pytest.raises(ConfigError, match="options must be a dict"):
        zoo.train("tiny.py", options=["train.seed=1"])
    with pytest.raises(ValueError, match="config has no weights"):
        zoo.evaluate(registry.load_config("tiny.py"))
    assert not Path("work_dirs").exists()
    with pytest.raises(ConfigError, match=r"'latest'.*resume=True"):
        registry.train("tiny.py", resume="latest", device=torch.device("cpu"))


def test_keypoints_are_scored_against_labels():
    labels = np.array([[[[0.0, 0.0], [100.0, 100.0]]]])
    scores = zoo.evaluate(labels + np.array([3, 4]), labels=labels, sigmas=np.float32(0.1))
    assert "5.00 px" in repr(scores)
    with pytest.raises(ValueError, match="give their labels"):
        zoo.evaluate(labels)


@pytest.mark.promise("Nothing is dropped silently")
def test_damaged_files_are_listed_and_change_nothing():
    options = {"data.test": {"type": "datasets/frames", "root": "photos", "image_size": 32}}
    clean = zoo.train("tiny.py", "photos", work_dir="clean", options=options)
    whole = Path("photos/0.jpg").read_bytes()
    unread = {"1_cut.jpg": whole[:900], "2.png": b"", "3.webp": b"<html>", "other.jfif": whole}
    unread |= {"empty.mp4": b"", "page.mp4": b"<html>"}
    for name, content in unread.items():
        Path("photos", name).write_bytes(content)
    run = zoo.train("tiny.py", "photos", options={**options, "train.iterations": 1})
    assert all(name in Path(run, "log.txt").read_text() for name in unread)
    assert "damaged files are left out, wholly or in part (5)" in run.summary
    Path("photos/2.png").unlink()  # as the message advises
    run = zoo.train("tiny.py", "photos", options=options, resume=True)
    assert_same_weights(run, clean)
    assert run.scores[0]["value"] == clean.scores[0]["value"]
