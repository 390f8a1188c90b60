"""Random sequences of commands, edits, kills and repeats, as a user's days of work give them.

Whatever came before, a command that succeeds leaves the result of a fresh run on the present
inputs, and no label or swap is ever missing.
"""

import random
import shutil
import sys
from pathlib import Path

import numpy as np
import pytest
import torch

import zoo
from components.data.media.resize import fit_affine, to_pixels
from components.data.media.video_writer import write_video
from components.data.store.reader import FrameStore
from registry.io import checkpoint
from tests.support import processes
from tests.support.tiny.colour_animals import draw, make_model, truth
from zoo.cli import main
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.results.result_files import ResultFiles
from zoo.tracking.training.labels.label_table import labelled_instances

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("short_summaries")]

OK, REFUSED, KILLED = 0, 2, -9
# Every file is written under another name and then renamed, so these are the moments that matter.
KILL_AT_A_RENAME = """
import os, sys
import zoo.models.load
from tests.support.tiny.colour_animals import make_model
from zoo.cli import main

remaining, replace = int(sys.argv[1]), os.replace

def counted(*arguments, **options):
    global remaining
    if (remaining := remaining - 1) < 0:
        os.kill(os.getpid(), 9)
    replace(*arguments, **options)

os.replace = counted
zoo.models.load.load = lambda *_, **__: make_model()
sys.exit(main(sys.argv[2:]))
"""
TINY = ["image_size=32", "width=4", "model.encoder.levels=2", "train.iterations=2"]
TINY += ["model.feature_encoder=none", "model.prior=none", "model.instance_detector=none"]


def run_until_killed(words, num_renames):
    result = processes.run([sys.executable, "-c", KILL_AT_A_RENAME, num_renames, *words])
    assert result.returncode in (OK, REFUSED, KILLED), result.stderr


def saved_labels(annotations=None):
    """The labels of the set by frame, in pixels."""
    store = FrameStore("set", annotations=annotations)
    return {
        t: to_pixels(xy, fit_affine((0, 0), crop=store.window(clip, t)))
        for (clip, t), [xy] in labelled_instances(store).items()
    }


def assert_same_labels(found, expected):
    assert found.keys() == expected.keys()
    for t, xy in expected.items():
        np.testing.assert_allclose(found[t], xy, atol=0.02)


class Training:
    """A user who corrects labels in a file and in two pages, and repeats `prepare` and `fit`."""

    def __init__(self, rng):
        self.rng, self.poses = rng, truth()[:12, 0]
        write_video("clip.mp4", [draw(pose) for pose in self.poses], 25)
        self.in_file = {t: self.poses[t] for t in range(0, 12, 3)}
        self.in_pages, self.pages, self.out, self.fresh = None, [], "model0", {}
        self.edit_file()
        self.prepare()

    def clicked(self, t):
        return self.poses[t] + self.rng.choice([-1, 0, 1])

    def edit_file(self):
        t = self.rng.randrange(12)
        self.in_file[t] = self.clicked(t)
        rows = [f"clip/{t:06d}," + ",".join(map(str, xy.ravel())) for t, xy in self.in_file.items()]
        Path("labels.csv").write_text("\n".join(["file,head_x,head_y,tail_x,tail_y", *rows]))

    def prepare(self):
        words = ["prepare", "video", "clip.mp4", "--out", "set", "--size", "32", "--workers", "0"]
        status = main([*words, "--set", "autocrop=false", "annotations=labels.csv"])
        assert status == OK or (status == REFUSED and self.in_pages is not None)
        if status == OK:
            assert_same_labels(saved_labels(), self.in_file)

    def edit_in_a_page(self):
        if self.in_pages is None:
            self.in_pages = saved_labels()
            self.pages = [AnnotationSession("set", num_frames=1) for _ in range(2)]
        t = self.rng.randrange(12)
        self.in_pages[t] = self.clicked(t)
        self.rng.choice(self.pages).set_instances(0, t, [(self.in_pages[t] + 0.5) / (250, 140)])

    def kill_fit(self):
        run_until_killed(self.words(self.out), self.rng.randrange(60))

    def words(self, out):
        return ["fit", "set", "--out", out, "--cfg-options", *TINY, "train.measure_images=false"]

    def fit(self):
        status = main(self.words(self.out))
        if status == REFUSED:  # the user does as the message says
            self.out += "_next"
            status = main(self.words(self.out))
        assert status == OK
        labels = repr(sorted((self.in_pages or saved_labels()).items()))
        if labels not in self.fresh:
            shutil.rmtree("fresh", ignore_errors=True)
            assert main(self.words("fresh")) == OK
            self.fresh[labels] = checkpoint.load("fresh/last.pth")["model"]
        found = checkpoint.load(f"{self.out}/last.pth")["model"]
        torch.testing.assert_close(found, self.fresh[labels], rtol=0, atol=0)

    def check(self):
        if self.in_pages is not None:
            assert_same_labels(saved_labels("set/points.csv"), self.in_pages)


@pytest.mark.exhaustive
def test_training(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    rng = random.Random(0)
    user = Training(rng)
    steps = [*[user.edit_file, user.prepare, user.edit_in_a_page, user.kill_fit] * 2, user.fit]
    for step in (*rng.sample(steps, len(steps)), user.kill_fit, user.fit):
        step()
        user.check()


class Proofreading:
    """A user who swaps identities, and repeats `predict` with other options."""

    TABLE = Path("out/clip_landmarks.csv")

    def __init__(self, rng):
        self.rng, self.corrected = rng, None
        write_video("clip.mp4", [draw(poses) for poses in truth()[:5]], 25)
        self.predict()

    def words(self, out="out"):
        self.count = self.rng.choice([2, 2, 2, 3])
        formats = self.rng.sample(["npz", "tidy", "coco"], self.rng.randint(1, 2))
        options = ["--individuals", str(self.count), "--no-video", "--format", *formats]
        return ["predict", "colours", "clip.mp4", "--out", out, *options]

    def predict(self):
        assert main(self.words()) == OK
        found = zoo.Tracks.load(self.TABLE).xy
        fresh = zoo.predict(make_model(), "clip.mp4", num_individuals=self.count).xy
        if self.corrected is None:  # swaps also carry over to another number of individuals
            np.testing.assert_allclose(found, fresh, atol=0.01)
        np.testing.assert_allclose(np.sort(found, axis=1), np.sort(fresh, axis=1), atol=0.01)

    def kill_predict(self):
        run_until_killed(self.words(), self.rng.randrange(8))

    def swap(self):
        try:
            results = ResultFiles(self.TABLE)
        except ValueError, FileNotFoundError:  # after a kill; the message says to predict again
            return
        results.swap(0, 1, self.rng.randrange(1, 5))
        self.corrected = results.tracks.xy

    def check(self):
        if self.corrected is not None:
            kept = (zoo.Tracks.load(file).xy for file in Path("out").rglob("clip_tracks.npz"))
            assert any(np.array_equal(xy, self.corrected, equal_nan=True) for xy in kept)


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(2))
def test_proofreading(seed, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("zoo.models.load.load", lambda *_, **__: make_model())
    rng = random.Random(seed)
    user = Proofreading(rng)
    steps = [user.swap, user.predict] * 4 + [user.kill_predict] * 2
    for step in (*rng.sample(steps, len(steps)), user.predict):
        step()
        user.check()
