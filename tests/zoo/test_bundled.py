"""The entries that come with the package: whole, small, and doing what they say."""

from pathlib import Path

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.datasets.puppets import Puppets
from registry import load_config
from tests.support.cases import sweep
from zoo.catalog.index import all_entries

NAMES = [entry.name for entry in all_entries().values() if entry.folder is not None]
TRAINED = [name for name in NAMES if name != "flow-portraits"]  # it needs a face; see its own tests
MAIN = ("keypointgan-puppets", "fomm-puppets", "named-rodent-v2")
each_trained = pytest.mark.parametrize("name", sweep(TRAINED, slow=MAIN))
SIZE = 256  # of the photographs below; the models see less


@pytest.fixture(scope="module")
def photos():
    """Sixteen puppets that no part was trained on, larger than any model sees them."""
    puppets = Puppets(split="test", seed=3, clips=16, frames_per_clip=8, image_size=SIZE)
    return [np.ascontiguousarray(puppets.image(8 * clip)) for clip in range(16)]


def landmarks(model, images):
    """Return (N, K, 2) in pixels of the images."""
    preprocessed = model.preprocess(images)
    return preprocessed.to_original(model.predict(preprocessed.images).landmarks.xy)


def test_they_are_there_and_small():
    assert set(NAMES) == {
        *("factorized-puppets", "fomm-puppets", "forecast-puppets", "keypointgan-puppets"),
        *("factorized-people", "forecast-people", "flow-portraits", "keypointgan-upper-body"),
        *("named-person-v2", "named-rodent-v2"),
        *("keypointgan-faces", "keypointgan-cats", "factorized-faces", "fomm-faces-flow"),
    }
    folders = [all_entries()[name].folder for name in NAMES]
    sizes = [file.stat().st_size for folder in folders for file in folder.rglob("*.*")]
    assert sum(sizes) <= 45_000_000
    assert zoo.names(pretrained=True) == sorted(NAMES)


@pytest.mark.parametrize("name", sweep(NAMES, quick=MAIN, slow=NAMES))
def test_each_computes_what_it_did_when_it_was_trained(name):
    report = zoo.verify(name, deep=True)
    assert report.ok, report.problems
    assert set(report.differences) >= {"landmarks.xy"}


@each_trained
def test_each_says_how_it_was_made_and_how_good_it_is(name):
    reported = zoo.info(name)
    training = reported.config["training"]
    assert {"dataset", "steps", "seed", "hardware", "config", "commit"} <= set(training)
    cfg = load_config(
        reported.entry.config.with_name(training["config"]), training.get("overrides")
    )
    if "iterations" not in cfg["train"]:  # a recipe has the steps of its first network
        first, *_ = cfg["train"]["init"].values()
        cfg["train"] = cfg["origins"][first.partition(":")[0]]["train"]
    last = training["selection"] == "last"  # else the best on the validation set
    # this config has been shortened since the commit that the card names
    iterations = 2400 if name == "keypointgan-puppets" else cfg["train"]["iterations"]
    assert last == (training["steps"] == iterations)
    assert {result["protocol"] for result in reported.entry.results} == set(
        cfg["evaluate"]["metrics"]
    )
    for result in reported.entry.results:
        assert result["origin"] == "ours"
        assert "untrained" in result["baselines"]
        low, high = result["interval"]
        assert low <= result["value"] <= high
    assert reported.entry.license == ("cc-by-sa-4.0" if "cats" in name else "apache-2.0")
    model = zoo.load(name)
    assert sum(value.numel() for value in model.parameters()) == reported.parameters
    assert reported.flops > 1e6


@pytest.mark.parametrize("name", ["factorized-people", "named-person-v2", "named-rodent-v2"])
def test_a_model_of_recordings_beats_its_baselines_and_credits_its_data(name):
    entry = all_entries()[name]
    first = entry.results[0]
    sign = 1 if first["higher_is_better"] else -1
    baselines = [value for value in first["baselines"].values() if value is not None]
    assert len(baselines) > 1
    assert all(sign * first["value"] > sign * value for value in baselines)
    card = (entry.folder / "README.md").read_text("utf-8")
    for text in ("> Copyright (c) ", f"make_entry.py {name} ", "### Where it fails"):
        assert text in card


@each_trained
def test_landmarks_of_an_enlarged_photo_are_the_enlarged_landmarks(name, photos):
    model = zoo.load(name)
    side = (model.preprocess.image_size,) * 2
    small = [cv2.resize(photo, side, interpolation=cv2.INTER_AREA) for photo in photos]
    actual = landmarks(model, small)
    # whole pixels repeated: the model sees exactly the same
    wider = 5 if model.preprocess.fit == "stretch" else 3
    large = [image.repeat(3, axis=0).repeat(wider, axis=1) for image in small[:4]]
    expected = (actual[:4] + 0.5) * (wider, 3) - 0.5  # pixel centres at integers
    assert landmarks(model, large) == pytest.approx(expected, abs=1e-2)
    assert actual.std(axis=0).mean() > 1  # pixels: they follow the figure


@each_trained
def test_what_a_model_sees_turns_over_with_the_photo(name, photos):
    model = zoo.load(name)
    preprocessed = model.preprocess(photos)
    over = model.preprocess([np.ascontiguousarray(photo[:, ::-1]) for photo in photos])
    torch.testing.assert_close(over.images, preprocessed.images.flip(-1), atol=1 / 255, rtol=0)
    xy = 2 * torch.rand(len(photos), 5, 2, generator=torch.Generator().manual_seed(0)) - 1
    mirrored = over.to_original(xy * torch.tensor([-1.0, 1.0]))
    assert mirrored == pytest.approx(
        preprocessed.to_original(xy) * (-1, 1) + (SIZE - 1, 0), abs=1e-3
    )


# Not the factorized model and the forecast on it: a puppet's left and right limbs do not look
# alike, and its landmarks, found without any mirrored image, tell them apart.
@pytest.mark.slow
@pytest.mark.parametrize("name", ["keypointgan-puppets", "fomm-puppets"])
def test_landmarks_keep_their_place_when_the_photo_is_turned_over(name, photos):
    """Mirrored, the landmarks lie where landmarks were, nearer than those of another puppet.

    Which of them lies there may differ: a puppet's left and right limbs do not look alike, and
    discovered landmarks have no sides.
    """
    model = zoo.load(name)
    actual = landmarks(model, photos)
    mirrored = landmarks(model, [np.ascontiguousarray(photo[:, ::-1]) for photo in photos])

    def apart(points):
        """Return the mean distance from each point to the nearest one found."""
        return np.linalg.norm(points[:, :, None] - actual[:, None], axis=-1).min(axis=2).mean()

    back = mirrored * (-1, 1) + (SIZE - 1, 0)
    assert apart(back) < 0.75 * apart(np.roll(actual, 1, axis=0))
    # half a pixel of the photo aside, or not turned back at all, is worse
    assert apart(back) < apart(mirrored)


@each_trained
def test_names_folders_and_the_default_precision(name, photos):
    model = zoo.load(name)
    again = zoo.load(Path(all_entries()[name].folder))
    preprocessed = model.preprocess(photos[:2])
    for mine, reference in zip(model.state_dict().values(), again.state_dict().values()):
        assert torch.equal(mine, reference)
    assert {p.dtype for p in model.parameters()} == {torch.float32}
    xy = model.predict(preprocessed.images).landmarks.xy
    assert torch.equal(xy, again.predict(preprocessed.images).landmarks.xy)
    assert xy.shape == (2, model.keypoints["count"], 2)
    assert xy.abs().max() <= 1.2


@pytest.mark.slow
def test_keypointgan_finds_named_joints(photos):
    """The error of the card, on other puppets than the card's: well below the mean pose's 10 %."""
    puppets = Puppets(split="test", seed=3, clips=16, frames_per_clip=8, image_size=SIZE)
    model = zoo.load("keypointgan-puppets")
    assert model.keypoints["names"] == list(puppets.keypoint_names)
    true = np.stack(
        [puppets.sample(8 * clip, np.random.default_rng(0))["keypoints"] for clip in range(16)]
    )
    pixels = (true + 1) * SIZE / 2 - 0.5
    error = np.linalg.norm(landmarks(model, photos) - pixels, axis=-1).mean() / SIZE
    assert error < 0.05
