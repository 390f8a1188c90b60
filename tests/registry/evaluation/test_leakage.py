"""Ten ways to know the test before: each is planted, and said beside the score and in the JSON."""

import json

import cv2
import numpy as np
import pytest

from registry import load_config
from registry.evaluation.evaluator import evaluate, write_metrics
from registry.evaluation.results_table import format_results
from registry.training.job_builder import build_job
from tests.support.runs import FEW_LAYERS, write_config

CONFIG = (
    FEW_LAYERS
    + """data = dict(
    train=dict(type="datasets/frames", root="train", image_size=image_size, pair="same"),
    prior=dict(type="datasets/frames", root="prior", image_size=image_size, pair="same",
               annotations="prior.csv"),
    fit=dict(type="datasets/frames", root="fit", image_size=image_size, pair="same",
             annotations="fit.csv"),
    val=dict(type="datasets/frames", root="val", image_size=image_size, pair="same"),
    test=dict(type="datasets/frames", root="test", image_size=image_size, pair="same",
              annotations="test.csv"),
)
train = dict(iterations=1, batch_size=2, lr=1e-3)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
"""
)
SPLITS = ("train", "prior", "fit", "val", "test")


def video(seed, frames=12):
    """A soft pattern that drifts over a still scene."""
    rng = np.random.default_rng(seed)
    scene, thing = (cv2.resize(rng.random((4, 4, 3)), (96, 96), interpolation=2) for _ in range(2))
    moved = [np.roll(thing, (3 * t, 5 * t), (0, 1))[:48, :48] for t in range(frames)]
    return [np.uint8(255 * (0.4 * scene[:48, :48] + 0.6 * part)) for part in moved]


def points(seed, frames=12):
    return np.random.default_rng((seed, 1)).uniform(5, 43, (frames, 4)).round(2)


def write(name, images, labels=None, clip="a"):
    folder = f"{name}/{clip}"
    rows = []
    for t, image in enumerate(images):
        cv2.imwrite(f"{folder}/{t:03d}.png", image)
        if labels is not None:
            rows.append(",".join([f"{clip}/{t:03d}.png", *map(str, labels[t])]))
    if labels is not None:
        with open(f"{name}.csv", "w") as file:
            file.write("\n".join(["file,x0,y0,x1,y1", *rows]) + "\n")


@pytest.fixture
def here(tmp_path, monkeypatch):
    """Five recordings that share nothing."""
    monkeypatch.chdir(tmp_path)
    for seed, name in enumerate(SPLITS):
        (tmp_path / name / "a").mkdir(parents=True)
        write(name, video(seed), points(seed))
    write_config(tmp_path, "mine.py", CONFIG)
    return tmp_path


def notes(here, selection="last", **options):
    cfg = load_config("mine.py", {k.replace("__", "."): v for k, v in options.items()})
    rows = evaluate(build_job(cfg, here).module.pipeline, cfg, selection)
    write_metrics(rows, here / "metrics.json")
    (row,) = json.loads((here / "metrics.json").read_text())
    told = [line for line in format_results(rows).splitlines() if line.startswith("note: ")]
    assert told == [f"note: {text}" for text in row.get("warnings", [])]
    return row.get("warnings", [])


@pytest.mark.slow
def test_recordings_that_share_nothing_are_not_suspected(here):
    assert notes(here, selection="best") == []


SEEN = ": the model has seen them, though not their annotation"


def brighter(images):
    return [cv2.convertScaleAbs(image, alpha=0.9, beta=12) for image in images]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("planted", "said"),
    [
        (lambda test: test, "12 of 12 test images, such as a/000"),  # the same clip
        (lambda test: [*video(0)[:8], test[5]], "1 of 12 test images, such as a/005"),
        (brighter, "12 of 12 test images, such as a/000"),  # near-duplicates
        (
            lambda test: [image[:, ::-1] for image in test],
            "12 of 12 test images, such as a/000, mirrored",
        ),
    ],
    ids=["clip", "frame", "near-duplicate", "mirrored"],
)
def test_images_that_training_saw(here, planted, said):
    write("train", planted(video(4)))
    assert notes(here) == [f"data.train has {said}{SEEN}"]


@pytest.mark.slow
def test_one_video_cut_in_two(here):
    """The frames between those of the test: none is the same, all are neighbours."""
    scene = cv2.resize(video(4)[0], (384, 384))
    path = [cv2.circle(scene.copy(), (60 + 3 * t, 180), 60, (255, 0, 0), -1) for t in range(80)]
    write("test", path[::2], points(4, 40))
    write("train", path[1::2])
    (text,) = notes(here)
    assert text.endswith(SEEN)
    assert int(text.split()[2]) > 10  # where it moves fastest, neighbours differ


@pytest.mark.slow
def test_a_regressor_fitted_on_the_test(here):
    write("fit", video(4), points(4))
    assert notes(here)[0] == (
        "data.fit has 12 of 12 test images, such as a/000: what is fitted there knows them"
    )


@pytest.mark.slow
def test_a_checkpoint_chosen_on_the_test(here):
    write("val", video(4))
    assert notes(here) == []  # the last checkpoint was not chosen
    assert notes(here, selection="best") == [
        "data.val has 12 of 12 test images, such as a/000: the checkpoint was chosen by them"
    ]


def test_a_prior_with_poses_of_the_test(here):
    write("prior", video(1), np.concatenate((points(1)[:9], points(4)[:3])))
    assert notes(here) == ["data.prior has 3 of 12 test poses"]


@pytest.mark.slow
def test_a_person_in_both(here):
    for name in ("train", "test"):
        (here / name / "ann#1").mkdir()
        (here / name / f"{name}#1").mkdir()
        for seed, clip in ((len(name), "ann#1"), (len(name) + 20, f"{name}#1")):
            write(name, video(10 + seed), clip=clip)
    assert notes(here) == ["data.train and data.test both show ann"]


@pytest.mark.slow
def test_crops_by_the_annotation(here):
    assert notes(here, evaluate__crop="gt") == [
        "the test images are cropped by their annotation: part of it shows"
    ]


@pytest.mark.slow
def test_the_annotation_as_input(here, monkeypatch):
    """A model that is handed the answer."""
    from components.metrics.regression import Regression

    def cheat(self, outputs, batch):
        self.fit_predictions.append(batch.keypoints.double().numpy())
        self.fit_targets.append(batch.keypoints.double().numpy())
        self.fit_names += batch.name

    def cheat_again(self, outputs, batch):
        type(self).__mro__[1].update(self, outputs, batch)
        self.predictions[-1] = batch.keypoints.double().numpy()

    monkeypatch.setattr(Regression, "fit", cheat)
    monkeypatch.setattr(Regression, "update", cheat_again)
    assert notes(here) == ["the landmarks equal the annotation: is it drawn in the images?"]
