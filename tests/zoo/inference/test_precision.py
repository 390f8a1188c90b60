"""`predict` in eight bits against the same model in float32."""

import json

import numpy as np
import pytest
import torch
from torch import nn

import zoo
from components.data.media.video_writer import write_video
from components.datasets.puppets import Puppets
from components.encoders.pretrained_unet import PretrainedUNet
from components.layers.networks.int8_unet import Int8UNet
from components.ops.image.probe_image import make_probe_image
from registry.runtime.int8 import has_int8_kernels
from zoo.cli import main
from zoo.inference.chain.backend import lower_precision
from zoo.inference.predictor import Predictor
from zoo.recordings.recording import VideoRecording

pytestmark = [
    pytest.mark.skipif(not has_int8_kernels(), reason="this CPU has no int8 kernels"),
    pytest.mark.filterwarnings("ignore:.*unlike those that the model was trained on"),
]

LENGTH = 12
MODEL = "named-treadmill"


@pytest.fixture(scope="module")
def model():
    return zoo.load(MODEL, device="cpu")


@pytest.fixture(scope="module")
def clip(tmp_path_factory):
    file = tmp_path_factory.mktemp("precision") / "clip.avi"
    puppets = Puppets(split="test")
    write_video(file, [puppets.image(index) for index in range(LENGTH)], 20)
    return file


@pytest.fixture
def long_enough(monkeypatch):
    monkeypatch.setattr("zoo.inference.predictor.MIN_PASSES", LENGTH)


@torch.no_grad()
def test_a_trained_unet_is_close_and_images_that_leave_its_range_are_exact(model, monkeypatch):
    images = make_probe_image((64, 96)).expand(2, -1, -1, -1)
    exact = model.encoder(images).maps
    found = model.encoder.in_precision("int8")(images).maps
    assert 0 < (found - exact).norm() / exact.norm() < 0.1

    monkeypatch.setattr("components.layers.networks.int8_unet.HEADROOM", 0.5)
    assert Int8UNet(model.encoder.net)(images)[2].all()
    assert model.encoder.in_precision("int8") is None
    monkeypatch.setattr("components.encoders.light_unet.MAX_LOGIT_ERROR", 100)
    torch.testing.assert_close(model.encoder.in_precision("int8")(images).maps, exact)


@pytest.mark.parametrize(("is_batched", "expected"), [(True, "int8"), (False, "float32")])
def test_a_small_unet_is_quantized_only_for_whole_batches(model, is_batched, expected):
    assert lower_precision(model, ("int8",), is_long=True, is_batched=is_batched)[1] == expected


def test_a_detector_is_not_quantized():
    def make_network():
        return PretrainedUNet(num_landmarks=2, weights="random", layers=(0, 1), widths=(8, 12))

    model = nn.ModuleDict({"encoder": make_network(), "instance_detector": make_network()}).eval()
    fast, precision = lower_precision(model, ("int8",), is_long=False)
    assert precision == "int8"
    assert fast.encoder is not model.encoder
    assert fast.instance_detector is model.instance_detector


@pytest.mark.slow
def test_results_record_their_precision_and_a_short_job_stays_exact(
    clip, tmp_path, monkeypatch, capsys
):
    def predict(precision):
        words = ["predict", MODEL, str(clip), "--no-video", "--out", str(tmp_path), "--json"]
        assert main([*words, "--precision", precision]) == 0
        record = tmp_path / "clip_precision.txt"
        reported = json.loads(capsys.readouterr().out)
        return record.read_text() if record.exists() else None, json.dumps(reported)

    assert predict("int8")[0] is None
    monkeypatch.setattr("zoo.inference.predictor.MIN_PASSES", LENGTH)
    recorded, reported = predict("int8")
    assert recorded == "int8\n"
    assert '"precision": "int8"' in reported
    assert predict("float32")[0] is None


@pytest.mark.slow
@pytest.mark.usefixtures("long_enough")
@pytest.mark.parametrize(("begun", "later"), [("int8", "float32"), ("float32", "int8")])
def test_a_prediction_ends_in_the_precision_in_which_it_began(model, clip, tmp_path, begun, later):
    file = tmp_path / "unfinished"
    image = make_probe_image((128, 128))
    before = model.predict(image).landmarks.xy

    def run(precision):
        with zoo.use_precision(precision):
            recording = VideoRecording(clip, model.preprocess)
            return Predictor(model, "model", batch_size=4).run(recording, "clip", {0: file})

    whole = run(begun)
    frame_bytes = 17 * 3 * 4
    file.write_bytes(file.read_bytes()[: -4 * frame_bytes])
    resumed = run(later)
    assert resumed.precision == whole.precision == begun
    np.testing.assert_array_equal(resumed.tracks.xy, whole.tracks.xy)
    assert torch.equal(model.predict(image).landmarks.xy, before)
