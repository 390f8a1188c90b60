"""With default settings, each bundled model gives the CPU's points and pictures on a GPU."""

from functools import cache

import numpy as np
import pytest

import zoo
from components.data.synthetic.rodents.scenes import Scene
from components.datasets.puppets import Puppets
from tests.support.paths import ROOT
from tests.support.pretrained import DINOV2_SMALL, RESNET18, hub_file_or_skip
from tools.zoo.drawn_cat import draw_cat
from tools.zoo.preview_clips import draw_person
from tools.zoo.talking_face import iter_talking_face

pytestmark = [
    pytest.mark.gpu,
    # a drawn face looks odd to some models, but equally so on both devices
    pytest.mark.filterwarnings("ignore::registry.findings.KeypointZooWarning"),
]

SIDE = 192
NUM_FRAMES = 12  # from so many on, frozen networks run in the fastest precision of their device
MAX_MEAN_DISTANCE = 0.005 * SIDE
MAX_MEAN_LEVELS = 2  # of 255
# by model: its subject, and the functions that it serves
MODELS = {
    "factorized-faces": ("face", ["predict", "edit"]),
    "factorized-people": ("person", ["predict", "animate"]),
    "factorized-puppets": ("puppet", ["predict", "animate"]),
    "flow-portraits": ("face", ["animate"]),
    "fomm-faces-flow": ("face", ["animate"]),
    "fomm-puppets": ("puppet", ["predict", "animate"]),
    "forecast-people": ("person", ["forecast"]),
    "forecast-puppets": ("puppet", ["forecast"]),
    "keypointgan-cats": ("cat", ["predict", "edit"]),
    "keypointgan-faces": ("face", ["predict", "edit"]),
    "keypointgan-puppets": ("puppet", ["predict", "animate"]),
    "keypointgan-upper-body": ("upper body", ["predict"]),
    "named-person-v2": ("person", ["predict"]),
    "named-rodent-v2": ("rodent", ["predict"]),
}
DRAWING = [(name, use) for name, (_, uses) in MODELS.items() for use in uses if use != "predict"]


@cache
def draw_clip(subject):
    times = range(NUM_FRAMES)
    if subject == "face":
        return np.stack(list(iter_talking_face(SIDE, NUM_FRAMES)))
    if subject == "cat":
        return np.stack([draw_cat(0, SIDE, t / 24) for t in times])
    if subject == "rodent":
        scene = Scene((7, 0), (SIDE, SIDE), NUM_FRAMES, (56, 56), (1, 1), None, "black", "plain")
        return np.stack([scene.render(t).image for t in times])
    if subject == "puppet":
        puppets = Puppets(split="test", image_size=SIDE, frames_per_clip=NUM_FRAMES)
        return np.stack([puppets.image(t) for t in times])
    return draw_person(0, SIDE, NUM_FRAMES, upper_body=subject == "upper body")


def load(name, device):
    config = (ROOT / "zoo/bundled" / name / "config.json").read_text("utf-8")
    for weights in DINOV2_SMALL, RESNET18:
        if weights.removeprefix("hf:").partition("@")[0] in config:
            hub_file_or_skip(weights)
    return zoo.load(name, device=device)


def test_every_bundled_model_is_listed():
    assert sorted(MODELS) == sorted(p.parent.name for p in ROOT.glob("zoo/bundled/*/config.json"))


@pytest.mark.parametrize("name", [name for name in MODELS if "predict" in MODELS[name][1]])
def test_points(name, record_property):
    clip = draw_clip(MODELS[name][0])
    with zoo.use_precision("float32"):
        expected = zoo.predict(load(name, "cpu"), clip, fps=25).xy
    found = zoo.predict(load(name, "cuda"), clip, fps=25).xy
    assert np.isfinite(expected).mean() > 0.5
    assert found.shape == expected.shape
    assert (np.isnan(found) != np.isnan(expected)).mean() < 0.05  # a score may lie on its threshold
    distances = np.linalg.norm(found - expected, axis=-1)
    record_property(
        "pixels", {"mean": float(np.nanmean(distances)), "most": float(np.nanmax(distances))}
    )
    assert np.nanmean(distances) < MAX_MEAN_DISTANCE


def draw(model, use, clip):
    if use == "animate":  # from its own first frame, so that no near tie decides on the reference
        return zoo.animate(model, clip[0], clip)
    if use == "edit":
        return zoo.edit(model, clip[0], {3: (4, -3)})
    return zoo.forecast(model, clip, frames=3)


@pytest.mark.parametrize(("name", "use"), DRAWING)
def test_pictures(name, use, record_property):
    clip = draw_clip(MODELS[name][0])
    with zoo.use_precision("float32"):
        expected = np.asarray(draw(load(name, "cpu"), use, clip), float)
    found = np.asarray(draw(load(name, "cuda"), use, clip), float)
    levels = float(np.abs(found - expected).mean())
    record_property("mean_levels", levels)
    assert expected.std() > 10
    assert levels < MAX_MEAN_LEVELS
