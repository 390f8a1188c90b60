"""The accelerated copy of a model computes what torch does with the model itself."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pytest
import torch
from torch import nn

import zoo
from components.data.media.recording import Recording
from components.data.media.video_writer import write_video
from components.layers import acceleration
from components.layers.acceleration import OnnxNetwork
from components.layers.networks.light_unet import LightUNet
from registry import load_config
from registry.build import build_model
from tests.support.tiny.rodent_model import draw_rodent, load_without_detector
from zoo.tracking.inference.chain.backend import accelerate
from zoo.tracking.inference.predictor import Predictor

onnxruntime = pytest.importorskip("onnxruntime")

LENGTH = 12


def make_net(inputs=3, halve=True, levels=2):
    torch.manual_seed(0)
    net = LightUNet(inputs=inputs, width=8, outputs=5, halve=halve, levels=levels)
    for layer in net.modules():
        if isinstance(layer, nn.BatchNorm2d):  # as after training, so that folding them matters
            for values in (layer.weight, layer.running_var):
                nn.init.uniform_(values, 0.5, 2.0)
            for values in (layer.bias, layer.running_mean):
                nn.init.normal_(values, std=0.3)
    return net.eval()


def assert_same_outputs(fast, net, shape):
    images = torch.randn(shape).contiguous(memory_format=torch.channels_last)
    with torch.no_grad():
        torch.testing.assert_close(fast(images), net(images), atol=1e-4, rtol=1e-4)


@pytest.fixture(scope="module")
def model():
    return load_without_detector()


@pytest.fixture(scope="module")
def clip(tmp_path_factory):
    file = tmp_path_factory.mktemp("backend") / "clip.avi"
    write_video(file, draw_rodent(LENGTH, 64), 20)
    return file


@pytest.mark.parametrize("installed", [True, False])
@pytest.mark.parametrize(("inputs", "halve", "levels"), [(3, True, 2), (5, False, 1)])
def test_any_batch_height_and_width(inputs, halve, levels, installed, monkeypatch, capsys):
    if not installed:
        monkeypatch.setattr(acceleration, "find_spec", lambda name: None)
    net = make_net(inputs, halve, levels)
    fast = accelerate(net)
    assert isinstance(fast.forward, OnnxNetwork) == installed
    for batch, height, width in (1, 8, 8), (3, 16, 40), (2, 48, 24):
        assert_same_outputs(fast, net, (batch, inputs, height, width))
    assert not capsys.readouterr().err


def test_nested_networks_are_swapped_in_a_copy_with_the_same_state():
    given = nn.ModuleDict({"a": make_net(), "b": nn.Sequential(make_net()), "c": nn.Linear(2, 2)})
    before = {name: values.clone() for name, values in given.state_dict().items()}
    fast = accelerate(given)
    assert isinstance(fast["a"].forward, OnnxNetwork)
    assert isinstance(fast["b"][0].forward, OnnxNetwork)
    assert not any("forward" in vars(module) for module in given.modules())
    assert all(parameter.requires_grad for parameter in given.parameters())
    for each in given, fast:
        torch.testing.assert_close(dict(each.state_dict()), before, atol=0, rtol=0)


def test_other_models_stay_as_they_are():
    for given in make_net().train(), make_net().double(), nn.Conv2d(3, 3, 3).eval():
        assert accelerate(given) is given


@pytest.mark.parametrize("fault", ["runtime", "layer", "padding"])
def test_torch_takes_over_and_the_runtime_is_blamed_only_for_its_own(fault, monkeypatch, capsys):
    def refuse(*_):
        raise RuntimeError("no provider\nand a long story")

    nets = nn.ModuleList([make_net(), make_net()]).eval()
    if fault == "runtime":
        monkeypatch.setattr(onnxruntime, "InferenceSession", refuse)
    elif fault == "layer":
        nets[0].first[2] = nn.Tanh().eval()
    else:
        nets[0].head.padding_mode = "replicate"
    fast = accelerate(nets)
    line = "ONNX Runtime failed, so torch is used, which is slower: no provider\n"
    assert capsys.readouterr().err == (line if fault == "runtime" else "")
    assert isinstance(fast[1].forward, OnnxNetwork) == (fault != "runtime")
    for fast_net, net in zip(fast, nets):
        assert_same_outputs(fast_net, net, (2, 3, 16, 16))


@pytest.mark.parametrize("installed", [True, False])
@pytest.mark.parametrize("size", [(112, 112), (100, 72)])
def test_a_student_of_any_size(size, installed, monkeypatch, capsys):
    if not installed:
        monkeypatch.setattr(acceleration, "find_spec", lambda name: None)
    student = build_model(load_config("subject_student", {"model.encoder.weights": "random"}))
    fast = acceleration.Accelerator()(student.eval().compute_maps, (3, *size))
    assert isinstance(fast, OnnxNetwork) == installed
    assert_same_outputs(fast, student.compute_maps, (2, 3, *size))
    assert not capsys.readouterr().err


FORKING = """
import os, signal, sys, time, torch
from components.layers.acceleration import Accelerator
torch.set_num_threads(1)
layer, images = torch.nn.Conv2d(3, 8, 3).eval(), torch.rand(1, 3, 32, 32)
fast = Accelerator()(lambda x: [layer(x)], images.shape[1:])
torch.set_num_threads(2)  # only the runtime gets threads, since those of torch survive no fork
[expected] = fast(images)
time.sleep(0.5)  # until its threads sleep
if not os.fork():
    signal.alarm(60)
    sys.exit(not (fast(images)[0].numpy() == expected.numpy()).all())
sys.exit(os.wait()[1] != 0)
"""


@pytest.mark.slow
@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
def test_a_forked_process_computes_and_ends():
    subprocess.run([sys.executable, "-c", FORKING], check=True)


def test_threads_get_their_own_results_with_as_many_cores_as_torch(monkeypatch):
    start_session, num_threads = onnxruntime.InferenceSession, set()

    def start(graph, options, providers):
        num_threads.add(options.intra_op_num_threads)
        return start_session(graph, options, providers)

    net, batches = make_net(), torch.randn(12, 2, 3, 32, 32)
    fast, before = accelerate(net), torch.get_num_threads()
    monkeypatch.setattr(onnxruntime, "InferenceSession", start)
    try:
        with ThreadPoolExecutor(3, "test", torch.set_num_threads, (before + 1,)) as pool:
            outputs = list(pool.map(fast, batches))
    finally:
        torch.set_num_threads(before)
    assert num_threads == {before + 1}
    with torch.no_grad():
        torch.testing.assert_close(outputs, list(map(net, batches)), atol=1e-4, rtol=1e-4)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*unlike those that the model was trained on")
def test_the_whole_length_decides_and_a_resumed_run_has_the_same_points(
    model, clip, tmp_path, monkeypatch
):
    def run(resume_files=None, **options):
        predictor = Predictor(model, "model", batch_size=4, **options)
        recording = Recording(clip)
        with zoo.use_precision("float32"):
            tracks = predictor.run(recording, "clip", resume_files).tracks
        net = predictor.make_chain(LENGTH).pose.model.encoder.net
        return tracks, isinstance(net.forward, OnnxNetwork)

    expected, is_accelerated = run()
    assert not is_accelerated
    monkeypatch.setattr("zoo.tracking.inference.predictor.MIN_PASSES", LENGTH)
    file = tmp_path / "unfinished"
    whole, is_accelerated = run({0: file})
    assert is_accelerated
    np.testing.assert_allclose(whole.xy, expected.xy, atol=1e-2)
    np.testing.assert_allclose(whole.scores, expected.scores, atol=1e-3)

    frame_bytes = 10 * 3 * 4
    file.write_bytes(file.read_bytes()[: -4 * frame_bytes])
    resumed, is_accelerated = run({0: file})
    assert is_accelerated
    np.testing.assert_array_equal(resumed.xy, whole.xy)

    assert Predictor(model, amp=True).make_chain(LENGTH).pose.model is model
