"""Device and precision on simulated machines: Apple silicon, Slurm, older GPUs, Windows."""

import sys
from types import SimpleNamespace

import pytest
import torch
from torch import nn
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves

from components.hooks import summary
from components.metrics._base import to_numpy
from components.ops.image.quality import psnr, ssim
from registry import load_config
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.runtime import device, distributed
from registry.runtime.device import fast_bfloat16, select_device, use_device
from registry.training import runner
from registry.training.engine import mmengine_runner
from tools.benchmarks.step_server import StepServer
from zoo.training.process_pool import worker_environments


@pytest.fixture
def one_gpu(monkeypatch):
    monkeypatch.setattr(torch.cuda, "is_available", lambda: True)
    monkeypatch.setattr(torch.cuda, "device_count", lambda: 1)
    monkeypatch.setattr(device, "find_gpu_problem", lambda _: None)


@pytest.fixture
def apple_silicon(monkeypatch):
    monkeypatch.setattr(torch.cuda, "is_available", lambda: False)
    monkeypatch.setattr(torch.backends.mps, "is_available", lambda: True)
    monkeypatch.setattr(torch.ops, "mkldnn", SimpleNamespace())


class FakeMPSTensor(torch.Tensor):
    """Computes on the CPU, but claims to be on MPS and refuses float64 until ``cpu()``."""

    is_mps = True

    def cpu(self):
        with torch._C.DisableTorchFunctionSubclass():
            return self.as_subclass(torch.Tensor)

    @classmethod
    def __torch_function__(cls, func, types, args=(), kwargs=None):
        result = super().__torch_function__(func, types, args, kwargs)
        with torch._C.DisableTorchFunctionSubclass():
            if any(isinstance(x, cls) and x.dtype == torch.float64 for x in tree_leaves(result)):
                raise TypeError("MPS does not support float64")
        return result


def test_summary_reports_the_memory_of_the_selected_device(one_gpu, monkeypatch):
    monkeypatch.setattr(torch.cuda, "max_memory_allocated", lambda device: 3 * 2**30)
    assert summary.describe_peak_memory() == "3.0 GB of GPU memory"
    with use_device("cpu"):
        assert "GPU" not in summary.describe_peak_memory()


def test_apple_silicon_defaults_to_float32_on_the_cpu(apple_silicon):
    assert select_device() == torch.device("cpu")
    assert select_device("mps") == torch.device("mps")
    assert not fast_bfloat16("cpu")
    assert not fast_bfloat16("mps")


def test_requested_device_holds_only_within_its_block(one_gpu):
    with use_device("cpu"), use_device(None):
        assert select_device() == torch.device("cpu")
        assert not any(
            "CUDA_VISIBLE_DEVICES" in environment for environment in worker_environments()
        )
    assert select_device() == torch.device("cuda")


@pytest.mark.parametrize(
    ("name", "message"),
    [("gpu", "unknown device"), ("cuda:1", "last visible GPU is cuda:0"), ("mps", "not available")],
)
def test_wrong_devices_are_refused(one_gpu, monkeypatch, name, message):
    monkeypatch.setattr(torch.backends.mps, "is_available", lambda: False)
    with pytest.raises(ConfigError, match=message):
        select_device(name)


def test_unavailable_device_is_refused_before_anything_is_written(apple_silicon, tmp_path):
    with pytest.raises(ConfigError, match="CUDA is not available"):
        runner.train("imm_puppets", tmp_path / "run", device="cuda")
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("native", [False, True])
def test_emulated_bfloat16_is_not_used_on_a_gpu(monkeypatch, native):
    def supported(including_emulation=True):
        return native or including_emulation

    monkeypatch.setattr(torch.cuda, "is_bf16_supported", supported)
    assert fast_bfloat16("cuda:0") is native


class ForwardOnlyBfloat16(TorchDispatchMode):
    """oneDNN on a CPU with AVX2 VNNI 2, such as Intel's Core Ultra 200."""

    def __torch_dispatch__(self, func, types, args=(), kwargs=None):
        if func is torch.ops.aten.convolution_backward.default and args[1].dtype == torch.bfloat16:
            raise RuntimeError("DNNL does not support bf16/f16 backward on the platform")
        return func(*args, **kwargs or {})


@pytest.fixture
def claims_bfloat16(monkeypatch):
    monkeypatch.setattr(torch.ops.mkldnn, "_is_mkldnn_bf16_supported", lambda: True, raising=False)
    monkeypatch.setattr(torch.cpu, "_is_avx512_supported", lambda: False)
    monkeypatch.setattr(device, "_cpu_runs_bfloat16", {})


def test_the_probe_of_bfloat16_works_without_autograd_and_draws_no_numbers(claims_bfloat16):
    state = torch.get_rng_state()
    with torch.inference_mode():
        assert fast_bfloat16("cpu")
    assert torch.equal(torch.get_rng_state(), state)


def test_bfloat16_of_the_forward_pass_alone_serves_inference_only(claims_bfloat16):
    with ForwardOnlyBfloat16():
        assert fast_bfloat16("cpu", backward=False)
        assert not fast_bfloat16("cpu")


@pytest.mark.slow
def test_the_first_command_trains_where_only_the_forward_pass_has_bfloat16(
    claims_bfloat16, tmp_path
):
    options = {"train.iterations": 1, "train.batch_size": 2, "train.panels_every": 0}
    options |= {"train.evaluate_every": 0, "train.measure_images": False}
    cfg = load_config("keypointgan_puppets", options)
    assert cfg["train"]["amp"]
    del cfg["evaluate"], cfg["train"]["init"]  # which would train another config first
    with ForwardOnlyBfloat16():
        runner.train(cfg, tmp_path, device="cpu")
    assert checkpoint.load(tmp_path / "last.pth")["iteration"] == 1


@pytest.mark.parametrize("score", [psnr, ssim, lambda x, _: torch.from_numpy(to_numpy(x))])
def test_scores_keep_float64_off_mps(score):
    images = torch.rand(2, 2, 3, 16, 16, generator=torch.Generator().manual_seed(0))
    on_device = [image.as_subclass(FakeMPSTensor) for image in images]
    with pytest.raises(TypeError, match="float64"):
        on_device[0].double()
    assert torch.equal(score(*on_device), score(*images))


def test_mps_random_state_is_saved_and_ignored_on_other_devices(apple_silicon, monkeypatch):
    saved, restored = torch.arange(44, dtype=torch.uint8), []
    monkeypatch.setattr(torch.mps, "get_rng_state", lambda: saved)
    monkeypatch.setattr(torch.mps, "set_rng_state", restored.append)
    with use_device("mps"):
        state = checkpoint.get_rng_state()
        checkpoint.set_rng_state(state)
    checkpoint.set_rng_state(state)
    assert [each.tolist() for each in restored] == [saved.tolist()]


def test_mmengine_does_not_move_the_model(monkeypatch):
    monkeypatch.setattr("mmengine.runner.runner.get_device", lambda: "meta")
    single = mmengine_runner._QuietRunner.__new__(mmengine_runner._QuietRunner)
    single._distributed = False
    model = single.wrap_model({"type": "MMDistributedDataParallel"}, nn.Linear(1, 1))
    assert model.weight.device == torch.device("cpu")


def test_one_visible_gpu_with_local_rank_3(one_gpu, monkeypatch):
    for name, value in {"RANK": "3", "WORLD_SIZE": "4", "LOCAL_RANK": "3"}.items():
        monkeypatch.setenv(name, value)
    current = []
    monkeypatch.setattr(torch.cuda, "set_device", current.append)
    assert distributed.get_rank_info("pytorch") == (3, 4)
    assert current == [0]


def test_peak_memory_is_unknown_without_resource(monkeypatch):
    monkeypatch.setitem(sys.modules, "resource", None)
    steps = StepServer.__new__(StepServer)
    steps.device = "cpu"
    steps._idle_memory = steps._peak_memory()
    assert steps.peak() == {"bytes": None}
