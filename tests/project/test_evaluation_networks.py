"""The judges of examples/judges.py, with weights of the right format but no training."""

import sys
from importlib import import_module

import numpy as np
import pytest
import torch

from registry import BOTTLENECKS, ENCODERS, build
from registry.contract import Batch, Outputs
from tests.support.venvs import ROOT


@pytest.fixture(autouse=True)
def judges(monkeypatch):
    """Import the file as a config with plugins=["judges"] does; forget it afterwards."""
    monkeypatch.syspath_prepend(str(ROOT / "examples"))
    import_module("judges")
    yield
    del sys.modules["judges"]
    del BOTTLENECKS.module_dict["bottlenecks/judges/faces"]
    del ENCODERS.module_dict["encoders/judges/onnx"]


@pytest.mark.exhaustive
def test_points_of_faces(tmp_path, monkeypatch):
    monkeypatch.setattr("numba.config.DISABLE_JIT", True)  # compiling takes half a minute
    from face_alignment.detection.sfd.net_s3fd import s3fd
    from face_alignment.models import FAN

    monkeypatch.setenv("TORCH_HOME", str(tmp_path))
    files = tmp_path / "hub" / "checkpoints"
    files.mkdir(parents=True)
    torch.manual_seed(0)
    for name, network in (("2DFAN4-11f355bf06.pth.tar", FAN(4)), ("s3fd-619a316812.pth", s3fd())):
        torch.save(network.state_dict(), files / name)
    judge = build({"type": "bottlenecks/judges/faces"})
    assert set(judge(torch.rand(1, 3, 32, 32)).score.sum(dim=1).tolist()) <= {0, 68}

    images = torch.rand(2, 3, 96, 128)
    box, other = [30.0, 10, 90, 80, 0.9], [0.0, 0, 40, 40, 0.6]
    found = lambda images: [[other, box], []]  # noqa: E731
    monkeypatch.setattr(judge.aligner.face_detector, "detect_from_batch", found)
    landmarks = judge(images)
    picture = (255 * images[0]).permute(1, 2, 0).numpy()
    (wanted,) = judge.aligner.get_landmarks(picture, [box])
    in_pixels = (landmarks.xy[0].numpy() + 1) / 2 * (128, 96) - 0.5
    assert np.allclose(in_pixels, wanted, atol=1e-3)
    assert landmarks.score.sum(dim=1).tolist() == [68, 0]


@pytest.mark.slow
def test_an_embedding_in_onnx(tmp_path):
    """One product with a matrix, which takes blue first."""
    import onnx
    from onnx import TensorProto, helper, numpy_helper

    matrix = np.random.default_rng(0).normal(0, 0.1, (3 * 16 * 8, 5)).astype(np.float32)
    graph = helper.make_graph(
        [
            helper.make_node("Flatten", ["x"], ["rows"]),
            helper.make_node("MatMul", ["rows", "w"], ["y"]),
        ],
        "embedding",
        [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 3, 16, 8])],
        [helper.make_tensor_value_info("y", TensorProto.FLOAT, [1, 5])],
        [numpy_helper.from_array(matrix, "w")],
    )
    model = helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=9)
    onnx.save(model, tmp_path / "embedding.onnx")

    file, mean = str(tmp_path / "embedding.onnx"), (0.4, 0.5, 0.6)
    judge = dict(type="encoders/judges/onnx", file=file, mean=mean, bgr=True)
    metric = build({"type": "metrics/embedding_distance", "weights": "own", "encoder": judge})
    images = torch.rand(4, 3, 16, 8)
    metric.update(Outputs(render=images[:2]), Batch(target=images[2:], name=("a/0", "b/0")))
    inputs = (images.numpy()[:, ::-1] - np.reshape(mean, (3, 1, 1))) / 0.5
    codes = inputs.reshape(4, -1) @ matrix
    wanted = ((codes[:2] - codes[2:]) ** 2).sum(axis=1).mean()
    assert metric.compute()["value"] == pytest.approx(wanted, rel=1e-4)
