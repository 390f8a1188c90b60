"""DETR and SAM 2 say what is wrong with a GPU, and have the same settings on every device."""

from functools import cache
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import torch

from registry.runtime import device
from zoo.cli import main
from zoo.tracking.finders.networks import object_detector, segmenter, video_segmenter

pytestmark = pytest.mark.slow  # they import transformers

NO_MEMORY = "CUDA out of memory. Tried to allocate 20.00 MiB."
NETWORKS = {
    object_detector: lambda: object_detector.ObjectDetector("folder", ()),
    segmenter: lambda: segmenter.Segmenter("folder", 512),
    video_segmenter: lambda: video_segmenter.VideoSegmenter("folder", 448),
}
each_network = pytest.mark.parametrize("module", NETWORKS, ids=lambda module: module.__name__)


@pytest.fixture
def model(tmp_path, monkeypatch):
    """What each of the three loads instead of its weights."""
    model = Mock(num_maskmem=7)
    model.to.return_value = model
    (tmp_path / "config.json").write_text("{}")
    for module in NETWORKS:
        monkeypatch.setattr(module, "fetch_model", lambda *_: tmp_path)
        monkeypatch.setattr(module, "load_model", Mock(return_value=model))
    return model


@each_network
def test_the_fallback_to_the_cpu_is_announced(module, model, monkeypatch, capsys):
    monkeypatch.setattr(video_segmenter, "list_precisions", lambda _: ("float32",))
    NETWORKS[module]()  # transformers would ask the driver while it is imported
    cuda = SimpleNamespace(is_available=lambda: True, device_count=lambda: 1)
    monkeypatch.setattr(device, "torch", SimpleNamespace(cuda=cuda, device=torch.device))
    monkeypatch.setattr(device, "find_gpu_problem", lambda _: "the GPU is too old")
    monkeypatch.setattr(device, "_find_fallback", cache(device._find_fallback.__wrapped__))
    NETWORKS[module]()
    assert "computing on the CPU, because the GPU is too old" in capsys.readouterr().err


@each_network
def test_a_lack_of_memory_is_not_blamed_on_the_weights(module, model):
    model.to.side_effect = torch.OutOfMemoryError(NO_MEMORY)
    with pytest.raises(torch.OutOfMemoryError):
        NETWORKS[module]()
    module.load_model.side_effect = RuntimeError("DefaultCPUAllocator: can't allocate memory")
    with pytest.raises(RuntimeError, match="can't allocate"):
        NETWORKS[module]()


def test_prepare_advises_options_that_it_has(monkeypatch, capsys):
    fail = Mock(side_effect=torch.OutOfMemoryError(NO_MEMORY))
    monkeypatch.setattr("zoo.tracking.training.prepare.prepare", fail)
    assert main(["prepare", "video", "clip.mp4"]) == 1
    text = capsys.readouterr().err
    assert "input_size=320" in text
    assert "micro_batches" not in text


@pytest.mark.parametrize("name", ["cpu", "cuda", "mps"])
def test_sam_2_follows_with_the_measured_settings_on_every_device(name, model, monkeypatch):
    monkeypatch.setattr(video_segmenter, "select_device", lambda: torch.device(name))
    sizes = []
    for precisions in (("bfloat16", "float32"), ("float32",)):
        monkeypatch.setattr(video_segmenter, "list_precisions", lambda _, each=precisions: each)
        sizes.append(video_segmenter.VideoSegmenter("folder").image_size)
    assert (sizes, model.num_maskmem) == ([448, 384], 3)
    model.to.assert_called_with(torch.device(name))
