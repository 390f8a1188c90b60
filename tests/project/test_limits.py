"""The stated limits are those of the code, and each refuses what lies just above it."""

import re
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch

import registry
import zoo
from components.data.formats import limits as label_limits
from components.data.formats import regions
from components.data.media import limits as media_limits
from components.data.media.video_writer import write_video
from registry import limits, thresholds
from registry.errors import ConfigError
from tests.support.paths import ROOT
from tests.support.runs import tiny_config
from zoo.cli import main
from zoo.models import resource_limits
from zoo.package import reader, schema, strict_json

CONSTANTS = {
    "pixels of an image": media_limits.MAX_IMAGE_PIXELS,
    "pixels of a frame": media_limits.MAX_FRAME_PIXELS,
    "side of a model's input": limits.MAX_IMAGE_SIDE,
    "frames of a forecast": limits.MAX_FORECAST_FRAMES,
    "seconds of a forecast": limits.MAX_FORECAST_SECONDS,
    "frames per second of a forecast": limits.MAX_FORECAST_FPS,
    "frames of a running median": limits.MAX_SMOOTHED_FRAMES,
    "frames between two looks of a model": thresholds.MAX_FLOW_INTERVAL,
    "frames proposed for labelling": limits.MAX_PROPOSED_FRAMES,
    "landmarks of a model": limits.MAX_LANDMARKS,
    "individuals in a frame": limits.MAX_INDIVIDUALS,
    "pictures of a swap": limits.MAX_SWAPPED_PICTURES,
    "frames on the page of `edit`": limits.MAX_EDITED_FRAMES,
    "items in a batch": limits.MAX_BATCH_SIZE,
    "items of a dataset": limits.MAX_ITEMS,
    "iterations of a training": limits.MAX_ITERATIONS,
    "minutes of a training": limits.MAX_MINUTES,
    "runs of a comparison": limits.MAX_RUNS,
    "worker processes": limits.MAX_WORKERS,
    "layers": limits.MAX_LAYERS,
    "channels, or steps of a component": limits.MAX_COUNT,
    "bytes of a text file": label_limits.MAX_FILE_BYTES,
    "bytes of a YAML file": label_limits.MAX_YAML_BYTES,
    "rows or instances": label_limits.MAX_ROWS,
    "keypoints of an instance": label_limits.MAX_KEYPOINTS,
    "columns": label_limits.MAX_COLUMNS,
    "points in all": label_limits.MAX_POINTS,
    "regions in a file": regions.MAX_REGIONS,
    "corners of a region or zone": regions.MAX_CORNERS,
    "animals in a region": regions.MAX_ANIMALS,
    "files": reader.MAX_FILES,
    "bytes of a file without tensors": reader.MAX_SMALL_FILE_BYTES,
    "bytes of a JSON file": strict_json.MAX_JSON_BYTES,
    "levels of nesting in JSON": strict_json.MAX_DEPTH,
    "tensors": resource_limits.MAX_TENSORS,
    "calls into torch": resource_limits.MAX_CALLS,
}
TRAIN = "train imm_puppets --cfg-options"
FORECAST = "forecast forecast-puppets clip.mp4 --out out.mp4"
PREDICT = "predict fomm-puppets clip.mp4 --out results"
ANIMATE = "animate fomm-puppets photo.png clip.mp4 --out out.mp4"
COMMANDS = [
    (f"{TRAIN} image_size={{}}", limits.MAX_IMAGE_SIDE),
    (f"{TRAIN} num_landmarks={{}}", limits.MAX_LANDMARKS),
    (f"{TRAIN} model.encoder.width={{}}", limits.MAX_COUNT),
    (f"{TRAIN} train.iterations={{}}", limits.MAX_ITERATIONS),
    (f"{TRAIN} train.batch_size={{}}", limits.MAX_BATCH_SIZE),
    (f"{TRAIN} evaluate.batch_size={{}}", limits.MAX_BATCH_SIZE),
    (f"{TRAIN} data.workers={{}}", limits.MAX_WORKERS),
    (f"{TRAIN} data.train.clips={{}}", limits.MAX_ITEMS),
    ("compare imm_puppets --minutes {}", limits.MAX_MINUTES),
    ("compare imm_puppets --seeds {}", limits.MAX_RUNS),
    ("prepare video clip.mp4 --size {}", limits.MAX_IMAGE_SIDE),
    ("prepare video clip.mp4 --workers {}", limits.MAX_WORKERS),
    (f"{FORECAST} --frames {{}}", limits.MAX_FORECAST_FRAMES),
    (f"{FORECAST} --fps {{}}", limits.MAX_FORECAST_FPS),
    (f"{ANIMATE} --batch-size {{}}", limits.MAX_BATCH_SIZE),
    (f"{PREDICT} --batch-size {{}}", limits.MAX_BATCH_SIZE),
    (f"{PREDICT} --individuals {{}}", limits.MAX_INDIVIDUALS),
    (f"{PREDICT} --smooth {{}}", limits.MAX_SMOOTHED_FRAMES),
    ("annotate data --points nose --frames {}", limits.MAX_PROPOSED_FRAMES),
    ("fit data --minutes {}", limits.MAX_MINUTES),
    ("swap fomm-puppets photo.png clip.mp4 --out out.png", limits.MAX_SWAPPED_PICTURES),
]


@pytest.fixture(scope="module")
def inputs(tmp_path_factory):
    """A folder with a photograph, and a clip of as many frames as `swap` takes pictures."""
    folder = tmp_path_factory.mktemp("inputs")
    frames = np.random.default_rng(0).integers(256, size=(24, 64, 64, 3), dtype=np.uint8)
    cv2.imwrite(str(folder / "photo.png"), frames[0])
    write_video(folder / "clip.mp4", frames, 25)
    return folder


def test_the_table_has_the_values_of_the_code():
    text = (ROOT / "docs/reference/limits.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\|[^|]*\| ([^|]+) \| ([\d,]+) \|", text, re.MULTILINE)
    assert {name: int(value.replace(",", "")) for name, value in rows} == CONSTANTS
    listed = set(re.findall(r" limits\.(MAX_\w+)", Path(__file__).read_text(encoding="utf-8")))
    assert listed == {name for name in vars(limits) if name.startswith("MAX_")}


def test_every_model_within_the_limits_can_be_packaged():
    assert limits.MAX_IMAGE_SIDE == schema.MAX_IMAGE_SIZE
    assert limits.MAX_LANDMARKS == schema.MAX_KEYPOINTS


@pytest.mark.parametrize(("command", "limit"), COMMANDS)
def test_a_command_refuses_one_more(command, limit, inputs, monkeypatch, capsys):
    monkeypatch.chdir(inputs)
    assert main(command.format(limit + 1).split()) == 2
    error = capsys.readouterr().err.splitlines()[-1]
    assert re.search(rf"^error: .*(limit of {limit:,}|at most {limit})\b", error)
    assert sorted(path.name for path in inputs.rglob("*.*")) == ["clip.mp4", "photo.png"]


@pytest.mark.parametrize(
    ("node", "name", "limit"),
    [
        ({"type": "losses/joint_motion"}, "steps", limits.MAX_COUNT),
        ({"type": "datasets/motions"}, "windows", limits.MAX_ITEMS),
        ({"type": "encoders/stacked_hourglass", "num_landmarks": 1}, "stacks", limits.MAX_LAYERS),
    ],
)
def test_a_component_refuses_one_more(node, name, limit):
    with pytest.raises(ConfigError, match=f"at most {limit}, not"):
        registry.build({**node, name: limit + 1}, "part")


def test_a_model_refuses_to_forecast_one_frame_more():
    with pytest.raises(ValueError, match="limit of 3,600 frames"):
        zoo.load("forecast-puppets").forecast(torch.zeros(1, 10, 3, 64, 64), 3601)


def test_a_grid_of_too_many_pixels_is_refused(inputs, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr("zoo.drawing.swap.MAX_IMAGE_PIXELS", 768 * 768 - 1)
    photos, out = [str(inputs / "photo.png")] * 2, tmp_path / "grid.png"
    assert main(["swap", "fomm-puppets", *photos, "--out", str(out)]) == 2
    assert "limit of 589,823 pixels" in capsys.readouterr().err
    assert not out.exists()


def test_a_saved_config_of_too_many_iterations_opens_but_does_not_train(tmp_path):
    cfg = dict(tiny_config(tmp_path))
    cfg["train"]["iterations"] = 10**8
    assert registry.load_config(cfg)["train"]["iterations"] == 10**8
    with pytest.raises(ConfigError, match="limit of 10,000,000 iterations"):
        registry.train(cfg, tmp_path / "run")
