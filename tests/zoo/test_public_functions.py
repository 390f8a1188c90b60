"""Every function of `zoo` takes strings, paths, each other's results and NumPy numbers."""

import inspect
import json
import os
from pathlib import Path

import numpy as np
import pytest
from PIL import Image

import zoo
from components.data.media.video_writer import write_video
from components.datasets.puppets import Puppets
from tests.support.hub_server import serve
from tests.support.hub_state import ALICE
from tests.support.hub_worker import Worker
from tests.support.runs import write_config
from tests.support.tiny.walking_animal import annotated, prepare_walk
from zoo.catalog import index

ONE, TWO, SIZE = np.array([1, 2, 32])
SHORT = {"train.iterations": ONE, "train.batch_size": TWO}


class Result:
    """A path that is neither a string nor a Path."""

    def __init__(self, path):
        self.path = os.fspath(path)

    def __fspath__(self):
        return self.path


KINDS = {"str": os.fspath, "path": Path, "result": Result}


class Recorder:
    """Stands for `zoo`, and remembers the names that were used."""

    def __init__(self):
        self.used = set()

    def __getattr__(self, name):
        self.used.add(name)
        return getattr(zoo, name)


def use_training(zoo, path):
    options = {"crop_scale": np.float32(2.5)}
    data = zoo.prepare([path("clip.mp4")], path("data"), size=SIZE, subject=ONE, options=options)
    assert data.frames == 60
    config = path(write_config(Path()))
    run = zoo.train(config, work_dir=path("run"), options=SHORT, resume=np.True_)
    assert run.iterations == 1
    assert len(zoo.evaluate(run, path(data), without_labels=np.True_)) > 0
    sweep = zoo.compare(
        [config], options=SHORT, seeds=ONE, minutes=np.float32(1), out=path("sweep")
    )
    assert [each["iterations"] for each in sweep.runs] == [1]
    zoo.distill(path(run), data, path("student"), options=SHORT | {"width": 2 * TWO})
    assert zoo.load(path("student")).keypoints["count"] == 15
    small = {"image_size": SIZE, "width": 2 * TWO, "model.encoder.levels": TWO}
    small["model.feature_encoder"] = None
    fitted = zoo.fit(path("set"), path("fit"), labels=path("set/points.csv"), options=SHORT | small)
    assert zoo.load(fitted).keypoints["names"] == ["body", "tail"]


def use_prediction(zoo, path):
    plain = {"batch_size": 2, "smooth": 3, "fill_gaps": 1, "min_score": 0.0}
    expected = zoo.predict("run", "clip.mp4", frames=slice(1, 32), **plain)
    options = {key: np.array(value)[()] for key, value in plain.items()}
    options["frames"] = slice(ONE, SIZE)
    tracks = zoo.predict(path("run"), path("clip.mp4"), **options)
    with zoo.use_precision(np.str_("float32")):
        [same] = zoo.predict_recordings(path("run"), [path("clip.mp4")], **options)
    tracks.fill_gaps(ONE).smoothed(ONE)[0].individual(ONE - 1).save(path("tracks.npz"))
    for each in (same, zoo.Tracks.load(path("tracks.npz"))):
        np.testing.assert_array_equal(each.xy, expected.xy)
    assert tracks.save_overlay(path("overlay.mp4"), source=path("clip.mp4")).is_file()
    live = zoo.LivePredictor(path("fit"), min_score=np.float32(0))
    assert live(np.zeros((64, 64, 3), np.uint8))[0].shape == (1, 2, 2)


def use_models(zoo, path):
    model = zoo.load(path("run"), overrides={"rasterizer.image_size": SIZE})
    record = {"iterations": ONE}
    zoo.save(model, path("saved"), name=np.str_("tiny"), license="mit", training=record)
    zoo.pull(path("./saved"), dest=path("copy"), cache_dir=path("cache"))
    package = path(Path("copy").absolute())
    zoo.verify(package, deep=np.True_)
    assert zoo.info(package).entry.name == "tiny"
    assert zoo.build(package).keypoints == model.keypoints
    assert zoo.initial_weights(package).model["type"].startswith("pipelines/")
    zoo.export(model, path("model.pt2"), "torch_export")
    assert Path("model.pt2").is_file()
    assert zoo.doctor(path("copy")) == zoo.doctor("copy")
    Path("index.json").write_text(json.dumps({"format_version": 1, "entries": {}}))
    zoo.register_index(path("index.json"))
    assert zoo.names(np.str_("fomm-puppets")) == ["fomm-puppets"]
    assert zoo.list(pretrained=np.True_) == zoo.list(pretrained=True)


def use_drawing(zoo, path):
    name = np.str_("factorized-puppets")
    frames = [Puppets(split="test", image_size=64).image(t) for t in range(12)]
    write_video("puppet.mp4", frames, 25)
    Image.fromarray(frames[0]).save("puppet.png")
    picture, clip = path("puppet.png"), path("puppet.mp4")
    assert zoo.layers(name, picture)["mask"].shape[:2] == (64, 64)
    zoo.edit(name, picture, {ONE: np.array([3, -2])}, path("edited.png"))
    zoo.swap(name, [picture, picture], path("swapped.png"))
    zoo.animate(name, picture, clip, path("moved.mp4"), batch_size=TWO)
    zoo.forecast("forecast-puppets", clip, path("next.mp4"), frames=TWO, border=np.False_)
    assert all(map(os.path.isfile, ("edited.png", "swapped.png", "moved.mp4", "next.mp4")))


def push(kind, folder):
    return zoo.push(KINDS[kind](folder), np.str_("alice/tiny"), private=np.False_)


@pytest.mark.exhaustive
@pytest.mark.usefixtures("short_summaries")
@pytest.mark.filterwarnings("ignore::zoo.KeypointZooWarning")  # of models that took one step
@pytest.mark.parametrize("kind", KINDS)
def test_every_public_function_takes_paths_and_numpy_numbers(kind, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(index, "_registered", {})
    annotated(prepare_walk(tmp_path), frames=3)
    recorder = Recorder()
    for use in (use_training, use_prediction, use_models, use_drawing):
        use(recorder, KINDS[kind])
    with serve(tmp_path / "hub") as hub, Worker(hub.url, tmp_path, HF_TOKEN=ALICE) as client:
        pushed = client("tests.zoo.test_public_functions.push", kind, tmp_path / "copy")
    assert pushed["visibility"] == "public"
    functions = {name for name in zoo.__all__ if inspect.isfunction(getattr(zoo, name))}
    assert functions - recorder.used == {"push"}
