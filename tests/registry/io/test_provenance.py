"""A repeated command notices changed inputs by their content, whatever their paths and times."""

import contextlib
import json
import os
import shutil
import sqlite3
import sys
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch

import zoo
from registry import load_config
from registry.data.feature_cache import FeatureCache
from registry.errors import ConfigError
from registry.io import checkpoint, provenance
from registry.roles import DATASETS
from registry.training.runner import train
from tests.support import processes
from tests.support.readers import bbc_pose, celeba, deepfashion, simple_h36m
from tests.support.runs import check_inputs
from zoo.cli import main

POINTS = np.array([[[4.0 + t, 5], [9, 10.0 + t]] for t in range(4)])


def write_frames(count=4, seed=0):
    Path("frames").mkdir(exist_ok=True)
    for t, image in enumerate(np.random.default_rng(seed).integers(256, size=(count, 16, 16))):
        cv2.imwrite(f"frames/{t}.png", image.astype(np.uint8))


def write_labels(points):
    rows = [f"{t}.png," + ",".join(map(str, xy.ravel())) for t, xy in enumerate(points)]
    Path("labels.csv").write_text("\n".join(["file,nose_x,nose_y,tail_x,tail_y", *rows]))


def prepare():
    settings = ["--set", "annotations=labels.csv", "autocrop=false"]
    return main(["prepare", "video", "frames", "--out", "set", "--workers", "0", *settings])


def stored_points():
    with contextlib.closing(sqlite3.connect("set/frames.sqlite")) as database:
        rows = database.execute("SELECT points FROM frames ORDER BY number").fetchall()
    return [text and [point[:2] for point in json.loads(text)] for (text,) in rows]


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_frames()
    write_labels(POINTS)


def test_a_digest_follows_the_content_only(tmp_path):
    first, second = tmp_path / "a", tmp_path / "b"
    content = bytearray(np.random.default_rng(0).bytes(2**20 + 5))
    first.write_bytes(content)
    second.write_bytes(content)
    os.utime(second, (1, 1))
    assert provenance.digest_files([first]) == provenance.digest_files([second])
    for place in (0, 2**18, 700_000, -1):
        content[place] ^= 1
        second.write_bytes(content)
        content[place] ^= 1
        assert provenance.digest_files([first]) != provenance.digest_files([second])


@pytest.mark.promise("The rule for folders")
def test_prepare_takes_corrected_added_and_removed_labels(project, capsys):
    write_labels(POINTS[:2, ::-1])
    assert prepare() == 0
    write_labels(POINTS)
    assert prepare() == 0
    assert "the labels of 4 frames have changed" in capsys.readouterr().err
    assert stored_points() == POINTS.tolist()
    write_labels(POINTS[:3])
    assert prepare() == 0
    assert stored_points() == [*POINTS[:3].tolist(), None]
    before = Path("set/frames.sqlite").read_bytes()
    assert prepare() == 0
    assert Path("set/frames.sqlite").read_bytes() == before


@pytest.mark.promise("The rule for folders")
def test_prepare_does_not_hide_new_labels_behind_edited_ones(project, capsys):
    assert prepare() == 0
    shutil.copy("labels.csv", "set/points.csv")
    write_labels(POINTS + 1)
    assert prepare() == 2
    assert "has its own in points.csv" in capsys.readouterr().err
    assert stored_points() == POINTS.tolist()


@pytest.mark.promise("The rule for folders")
@pytest.mark.parametrize("change", [{"seed": 1}, {"count": 5}])
def test_prepare_refuses_a_recording_whose_content_has_changed(change, project, capsys):
    assert prepare() == 0
    write_frames()  # the same content at a later time
    assert prepare() == 0
    write_frames(**change)
    assert prepare() == 2
    assert "before the content of" in capsys.readouterr().err


def named_frames(iterations):
    options = {"image_size": 16, "width": 4, "model.encoder.levels": 1, "num_landmarks": 2}
    options |= {"data.train.root": "frames", "data.train.annotations": "labels.csv"}
    options |= {"train.panels_every": 0, "train.measure_images": False}
    return load_config("named_frames", {**options, "train.iterations": iterations})


@pytest.mark.promise("A repeated command resumes")
def test_a_run_does_not_resume_on_changed_labels_but_can_go_on_elsewhere(project):
    short, longer = named_frames(1), named_frames(2)
    train(short, "run")
    write_labels(POINTS + 1)
    with pytest.raises(ConfigError, match=r"content of data\.train has changed.*--resume run/last"):
        train(longer, "run", resume="auto")
    train(longer, "other", resume="run/last.pth")
    write_labels(POINTS)
    Path("run/metrics.json").write_text("[]")
    train(longer, "run", resume="auto")
    assert checkpoint.load("run/last.pth")["iteration"] == 2
    assert not Path("run/metrics.json").exists()


def test_a_finished_run_that_resumes_elsewhere_gives_a_whole_run(project, capsys):
    short, longer = named_frames(1), named_frames(2)
    train(short, "run")
    zoo.train(short, work_dir="other", resume="run/last.pth")
    assert "no step is taken. To train on, raise train.iterations" in capsys.readouterr().err
    torch.testing.assert_close(zoo.load("other").state_dict(), zoo.load("run").state_dict())
    continued = [train(longer, name, resume="auto").module for name in ("run", "other")]
    torch.testing.assert_close(*(each.state_dict() for each in continued), rtol=0, atol=0)


@pytest.mark.promise("The rule for folders")
def test_the_run_of_an_init_config_is_refused_after_its_data_have_changed(project):
    options = {"image_size": 16, "width": 4, "model.encoder.levels": 1, "num_landmarks": 2}
    options |= {"data.train.root": "frames", "data.train.annotations": "labels.csv"}
    options |= {"train.panels_every": 0, "train.measure_images": False, "train.iterations": 1}
    first = load_config("named_frames", options)
    train(first, "first")
    second = {**first, "train": {**first["train"], "init": {"encoder": "first"}}}
    second["origins"] = {"first": first}
    check_inputs(second, Path("second"), resuming=False)
    write_labels(POINTS + 1)
    with pytest.raises(ConfigError, match=r"data\.train has changed since 'first'.*train\.init"):
        train(second, "second")
    assert not Path("second/config.json").exists()
    shutil.rmtree("frames")  # the weights remain of use
    check_inputs(second | {"data": {}}, Path("second"), resuming=False)


@pytest.mark.parametrize(
    ("name", "write", "files"),
    [
        (
            "bbc_pose",
            lambda root: bbc_pose.bbc_pose(root, range(1, 11)),
            ["4.jpg", "bbcpose.mat"],
        ),
        ("celeba", lambda root: celeba.celeba(root, 14), ["000002.jpg", "list_landmarks*"]),
        ("deepfashion", deepfashion.deepfashion, ["*_full.jpg"]),
        ("simple_h36m", lambda root: simple_h36m.write(root, ["Posing"], 4), ["2.jpg", "2.mat"]),
    ],
)
def test_a_change_of_a_published_dataset_is_noticed(name, write, files, tmp_path):
    root = write(tmp_path) or tmp_path
    dataset = DATASETS.build({"type": f"datasets/{name}", "root": str(root), "image_size": 8})
    digests = {provenance.digest_files(dataset.source_files)}
    for pattern in files:
        for file in tmp_path.rglob(pattern):
            file.write_bytes(file.read_bytes()[::-1])
        digests.add(provenance.digest_files(dataset.source_files))
    assert len(digests) == 1 + len(files)


def test_a_damaged_record_is_named(tmp_path):
    (tmp_path / provenance.RECORD_FILE).write_text("[")
    with pytest.raises(ConfigError, match=r"made_from\.json' is damaged"):
        provenance.check_owner(tmp_path, "train")


def test_damaged_or_exchanged_features_are_computed_again(tmp_path, monkeypatch):
    monkeypatch.setenv("KEYPOINT_ZOO_FEATURE_CACHE", str(tmp_path))
    images = torch.rand(2, 3, 8, 8, generator=torch.Generator().manual_seed(0))
    cache, expected = FeatureCache(lambda _: None), (2 * images).half().float()
    cache(lambda x: 2 * x, "0" * 16, images)
    first, second = sorted(tmp_path.rglob("*.npy"))
    content = first.read_bytes()
    zeroed = content[:200] + bytes(64) + content[264:]
    for damaged in (zeroed, content.replace(b"}", b" ", 1), content[:-9], b"", second.read_bytes()):
        first.write_bytes(damaged)
        assert cache(lambda x: 2 * x, "0" * 16, images).equal(expected)
    assert cache(lambda _: pytest.fail("not cached"), "0" * 16, images).equal(expected)


PARENT = """
import multiprocessing, os, time
from registry.runtime.workers import exit_with_parent

def work(ready):
    exit_with_parent()
    ready.send(True)
    time.sleep(60)
    print("outlived its parent")

ours, theirs = multiprocessing.Pipe()
multiprocessing.get_context("fork").Process(target=work, args=(theirs,)).start()
print(ours.recv(), flush=True)
os.kill(os.getpid(), 9)
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="it forks")
def test_a_worker_ends_with_its_killed_parent():
    # The output is complete only once the worker has ended too.
    assert processes.run([sys.executable, "-c", PARENT]).stdout == "True\n"
