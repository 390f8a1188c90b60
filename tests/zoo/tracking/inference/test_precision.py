"""The precision of `predict`, and what its results say of it."""

import json

import numpy as np
import pytest
import torch
from torch import nn

import zoo
from components.data.media.recording import Recording
from components.data.media.video_writer import write_video
from components.datasets.puppets import Puppets
from components.encoders.light_unet import LightUNet
from components.encoders.pretrained_unet import PretrainedUNet
from components.layers.pretrained.low_precision import make_probe_image
from registry.runtime.int8 import has_int8_kernels
from registry.runtime.precision import choose_precision, describe_precisions
from tests.support.tiny.rodent_model import load_without_detector
from zoo.cli import main
from zoo.tracking.inference import predict_files
from zoo.tracking.inference.predictor import Predictor

pytestmark = [
    pytest.mark.skipif(not has_int8_kernels(), reason="this CPU has no int8 kernels"),
    pytest.mark.filterwarnings("ignore:.*unlike those that the model was trained on"),
]


LENGTH = 12
MODEL = "named-rodent-v2"


def make_network(num_landmarks=2):
    torch.manual_seed(0)
    network = PretrainedUNet(
        num_landmarks=num_landmarks, weights="random", layers=(0, 1), widths=(8, 12)
    )
    for layer in network.backbone.modules():  # timm starts the residual branches at zero
        if isinstance(layer, nn.BatchNorm2d):
            nn.init.ones_(layer.weight)
    return network


@pytest.fixture(scope="module")
def model():
    """A bundled model, whose network is replaced by one that is wide enough for int8."""
    model = load_without_detector()
    model.encoder = make_network(model.keypoints["count"]).eval()
    return model


@pytest.fixture(autouse=True)
def int8_is_fastest(monkeypatch):
    monkeypatch.setattr("registry.runtime.precision._by_speed", lambda: ("int8", "float32"))


@pytest.fixture(scope="module")
def clip(tmp_path_factory):
    file = tmp_path_factory.mktemp("precision") / "clip.avi"
    puppets = Puppets(split="test")
    write_video(file, [puppets.image(index) for index in range(LENGTH)], 20)
    return file


def test_neither_a_detector_nor_a_light_unet_is_quantized():
    networks = {"encoder": make_network(), "instance_detector": make_network()}
    model = nn.ModuleDict({**networks, "small": LightUNet(num_landmarks=2)}).eval()
    plan = choose_precision(model, torch.device("cpu"))
    assert plan.model.encoder is not model.encoder
    assert plan.model.instance_detector is model.instance_detector
    assert plan.model.small is model.small
    assert describe_precisions(plan.networks) == [
        "precision: encoder in int8 (the fastest on this device); "
        "instance_detector in float32 (small errors tip a detector's thresholds); "
        "small in float32 (int8 does not suit it)"
    ]


@pytest.mark.slow
def test_results_record_their_precision_and_its_reason(model, clip, tmp_path, monkeypatch, capsys):
    def predict(*options):
        words = ["predict", MODEL, str(clip), "--no-video", "--out", str(tmp_path), "--json"]
        assert main([*words, *options]) == 0
        record = tmp_path / "clip_precision.txt"
        printed = capsys.readouterr()
        [result] = json.loads(printed.out)
        [network] = result["networks"]
        assert network["precision"] == result["precision"]
        assert ("precision: encoder in int8" in printed.err) == record.exists()
        return record.read_text() if record.exists() else None, network["reason"]

    monkeypatch.setattr(predict_files, "make_predictor", lambda *_, **__: Predictor(model))
    assert predict() == ("int8\n", "the fastest on this device")
    assert predict("--precision", "float32") == (None, "as requested")
    monkeypatch.setattr("registry.runtime.precision.MIN_CHECKED_FRAMES", LENGTH)
    monkeypatch.setattr("registry.runtime.precision.MAX_FEATURE_ERROR", 0)
    recorded, reason = predict()
    assert recorded is None
    assert reason.startswith("int8 would change the features of these images")


@pytest.mark.slow
@pytest.mark.parametrize(("begun", "later"), [("int8", "float32"), ("float32", "int8")])
def test_a_prediction_ends_in_the_precision_in_which_it_began(model, clip, tmp_path, begun, later):
    file = tmp_path / "unfinished"
    image = make_probe_image((128, 128))
    before = model.predict(image).landmarks.xy

    def run(precision):
        with zoo.use_precision(precision):
            recording = Recording(clip)
            return Predictor(model, "model", batch_size=4).run(recording, "clip", {0: file})

    whole = run(begun)
    frame_bytes = 17 * 3 * 4
    file.write_bytes(file.read_bytes()[: -4 * frame_bytes])
    resumed = run(later)
    assert resumed.precision == whole.precision == begun
    np.testing.assert_array_equal(resumed.tracks.xy, whole.tracks.xy)
    assert torch.equal(model.predict(image).landmarks.xy, before)
