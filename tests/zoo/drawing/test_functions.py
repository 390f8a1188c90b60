"""The drawing functions give what the commands write, for every model and kind of input."""

import base64
import io
import re
import runpy
from functools import cache
from pathlib import Path

import numpy as np
import pytest
import torch
from PIL import Image

import zoo
from components.datasets.puppets import Puppets
from components.rendering.animation import as_renders
from components.rendering.methods import find_layer_names, finds_subject
from registry import ConfigError
from registry.protocols import Forecasts
from tests.support.cases import sweep
from tests.support.frames import iter_frames
from tests.support.paths import ROOT
from zoo.catalog.abilities import MODELS
from zoo.cli import main

pytestmark = pytest.mark.filterwarnings("ignore::registry.findings.KeypointZooWarning")

SIDE, NUM_FRAMES = 128, 12
# how a program may give a picture's file
KINDS = {
    "path": Path,
    "array": lambda file: np.array(Image.open(file)),
    "PIL": Image.open,
    "bytes": lambda file: Path(file).read_bytes(),
    "uint8 tensor": lambda file: torch.tensor(KINDS["array"](file)).movedim(-1, 0),
    "float tensor": lambda file: KINDS["uint8 tensor"](file) / 255,
}
FILES = [f"clip/{t:02d}.png" for t in range(NUM_FRAMES)]
load = cache(zoo.load)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(str(ROOT / "tools/zoo"))
    Path("clip").mkdir()


def write_clip(name, count=NUM_FRAMES):
    if name.endswith("puppets"):
        frames = map(Puppets(split="test", frames_per_clip=count).image, range(count))
    else:
        gallery, model = runpy.run_path(str(ROOT / "tools/zoo/make_gallery.py")), load(name)
        frames = gallery["generate_clip"](gallery["choose_source"](model), 0, SIDE, model)
    for file, frame in zip(FILES[:count], frames):
        Image.fromarray(frame).save(file)


def written(line):
    """Return what a command writes: a picture, or the frames of a clip."""
    assert main(line.split()) == 0
    file = line.split()[-1]
    return np.stack(list(iter_frames(file))) if file.endswith("mp4") else KINDS["array"](file)


def assert_same_clip(render, frames):
    render.save("again.mp4")  # so that both are compressed alike
    np.testing.assert_array_equal(np.stack(list(iter_frames("again.mp4"))), frames)


@pytest.mark.parametrize("name", sweep(MODELS["draw"], slow=["factorized-puppets"]))
def test_each_function_gives_what_its_command_writes(name):
    write_clip(name, 3)
    model, (first, _, third) = load(name), FILES[:3]
    layer = "mask" if name in MODELS["layers"] else "render"
    expected = {
        "edit": written(f"edit {name} {first} --move 0:2,3 --out edit.png"),
        "swap": written(f"swap {name} {first} {third} --out swap.png"),
        "layer": written(f"edit {name} {first} --layer {layer} --out layer.png"),
        "animate": written(f"animate {name} {third} clip --out clip.mp4"),
    }
    for give in KINDS.values():
        pictures = list(map(give, FILES[:3]))
        edited = zoo.edit(model, pictures[0], {0: (2, 3)})
        np.testing.assert_array_equal(edited, expected["edit"])
        np.testing.assert_array_equal(zoo.swap(model, pictures[::2]), expected["swap"])
        drawn = np.atleast_3d(zoo.layers(model, pictures[0])[layer])
        assert (drawn == np.atleast_3d(expected["layer"])).all()
        assert_same_clip(zoo.animate(model, pictures[2], pictures), expected["animate"])


@pytest.mark.parametrize("name", sweep(MODELS["forecast"], slow=["forecast-puppets"]))
def test_a_forecast_is_what_its_command_writes(name):
    write_clip(name)
    expected = written(f"forecast {name} clip --frames 2 --no-border --out next.mp4")
    rows = written(f"forecast {name} clip --frames 2 --layer all --out rows.png")
    for give in KINDS.values():
        found = zoo.forecast(load(name), list(map(give, FILES)), frames=2, border=False)
        assert_same_clip(found, expected)
        assert found.about["seen"] == len(expected) - 2
    np.testing.assert_array_equal(zoo.forecast(name, "clip", frames=2, layer="all"), rows)
    # The last of the rows, each under a title of 24 pixels, has the predicted frames.
    height, width = len(rows) // (4 if name in MODELS["layers"] else 2) - 24, rows.shape[1] // 2 - 2
    if name != "fomm-faces-flow":  # which is shown from close by
        last = Image.fromarray(found[-1]).resize((width, height))
        assert np.abs(rows[-height:, -width:].astype(int) - last).mean() < 4


@pytest.mark.parametrize("name", sweep(zoo.names(pretrained=True), slow=["fomm-puppets"]))
def test_the_advice_names_the_models_that_have_an_ability(name):
    model = zoo.load(name)
    has = {
        "draw": as_renders(model) is not None,
        "forecast": isinstance(model, Forecasts),
        "layers": "mask" in find_layer_names(model),
        "find_subject": finds_subject(model),
        "compose": hasattr(model, "compose"),
    }
    assert {ability: name in names for ability, names in MODELS.items()} == has


@pytest.mark.slow
def test_a_model_that_lacks_an_ability_names_those_that_have_it():
    model, picture = load("fomm-puppets"), np.zeros((64, 64, 3), np.uint8)
    with pytest.raises(ConfigError, match=r"does not forecast.* forecast-people"):
        zoo.forecast(model, [picture])
    with pytest.raises(ValueError, match=r"no layer 'mask'.* factorized-faces"):
        zoo.edit(model, picture, layer="mask")
    with pytest.raises(AttributeError, match=r"no method find_subject.* factorized-people"):
        model.find_subject(picture)


@pytest.mark.slow
def test_a_models_own_methods_take_every_kind_of_picture_but_floats_of_bytes():
    write_clip(name := "factorized-puppets", 2)
    model = load(name)
    source, driving = (KINDS["float tensor"](file)[None] for file in FILES[:2])
    for give in KINDS.values():
        given = [give(file) for file in FILES[:2]]
        given = [each[None] if torch.is_tensor(each) else each for each in given]
        torch.testing.assert_close(model.reconstruct(*given), model.reconstruct(source, driving))
        torch.testing.assert_close(model(given[0]), model(source))
    for call in (model, model.predict, lambda images: model.reconstruct(source, driving=images)):
        with pytest.raises(ValueError, match="Divide by 255"):
            call(255 * driving)


@pytest.mark.slow
def test_drawing_leaves_a_model_in_training_as_it_is():
    write_clip(name := "fomm-puppets", 2)
    model = zoo.load(name, train=True)
    np.testing.assert_array_equal(zoo.edit(model, FILES[0]), zoo.edit(name, FILES[0]))
    assert model.training
    torch.testing.assert_close(model.state_dict(), load(name).state_dict(), rtol=0, atol=0)


def test_a_render_shows_itself_and_its_arithmetic_is_plain():
    frames = np.kron(np.arange(3 * 4 * 6).reshape(3, 4, 6, 1), np.full((1, 8, 8, 3), 3))
    clip = zoo.Render.of_frames(frames.astype(np.uint8), 10, None)
    np.testing.assert_array_equal(Image.open(io.BytesIO(clip[1]._repr_png_())), frames[1])
    assert (clip._repr_png_(), clip[1]._repr_html_()) == (None, None)
    shown = re.search(r"base64,([^\"]+)", clip._repr_html_())[1]
    Path("shown.mp4").write_bytes(base64.b64decode(shown))
    assert np.abs(np.stack(list(iter_frames("shown.mp4"))) - frames).mean() < 3
    assert (type(clip / 255), type(clip.max())) == (np.ndarray, np.uint8)


def test_a_render_replaces_no_picture_of_the_user():
    Image.new("RGB", (4, 4)).save("mine.png")
    with pytest.raises(ValueError, match="exists"):
        zoo.Render.of_picture(np.ones((4, 4, 3), np.uint8)).save("mine.png")


def test_a_clip_that_would_fill_the_memory_is_refused(monkeypatch):
    monkeypatch.setattr("zoo.drawing.render.MAX_CLIP_BYTES", 100)
    with pytest.raises(ValueError, match="writes each frame"):
        zoo.Render.of_frames(np.zeros((3, 4, 4, 3), np.uint8), 25, None)
