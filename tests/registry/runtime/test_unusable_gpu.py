"""A GPU that torch lists but cannot use. Its errors have the texts that CUDA's have."""

from functools import cache

import pytest
import torch

import zoo
from registry import load_config
from registry.errors import ConfigError, RunError
from registry.runtime import device, distributed
from registry.runtime.device import select_device, use_device
from registry.training.trial.dry_run import dry_run
from tests.support.runs import write_config
from zoo.cli.app import main

DEBUGGING = "\nFor debugging consider passing CUDA_LAUNCH_BLOCKING=1\n"
NO_KERNEL = f"CUDA error: no kernel image is available for execution on the device{DEBUGGING}"
NO_MEMORY = f"CUDA error: out of memory{DEBUGGING}"
TAKEN = f"CUDA error: CUDA-capable device(s) is/are busy or unavailable{DEBUGGING}"
FAULTS = [
    (NO_KERNEL, "no kernel image.*Install a build of torch"),
    (NO_MEMORY, "is full or taken.*out of memory.*nvidia-smi"),
    (TAKEN, "is full or taken.*busy"),
    (50 << 20, r"is full or taken \(50 MiB are free\)"),
]


@pytest.fixture
def gpu(monkeypatch):
    """Two GPUs; ``state`` is the error of their first kernel, or their free bytes."""

    class Gpu:
        state, probed = 2**33, []

    def ones(*shape, device=None, real=torch.ones, **options):
        if device is None or torch.device(device).type != "cuda":
            return real(*shape, device=device, **options)
        Gpu.probed.append(str(device))
        if isinstance(Gpu.state, str):
            raise RuntimeError(Gpu.state)
        return real(*shape)

    monkeypatch.setattr(torch, "ones", ones)
    monkeypatch.setattr(torch.cuda, "is_available", lambda: True)
    monkeypatch.setattr(torch.cuda, "device_count", lambda: 2)
    monkeypatch.setattr(torch.cuda, "mem_get_info", lambda _: (Gpu.state, 2**34))
    monkeypatch.setattr(torch.cuda, "memory_reserved", lambda _: 0)
    monkeypatch.setattr(device, "_working_gpus", set())
    forgetful = cache(device._find_fallback.__wrapped__)
    monkeypatch.setattr(device, "_find_fallback", forgetful)
    return Gpu


@pytest.mark.parametrize(("state", "message"), FAULTS)
def test_by_default_one_line_and_the_cpu_and_on_request_an_error(gpu, state, message, capsys):
    gpu.state = state
    assert [select_device().type, select_device().type] == ["cpu", "cpu"]
    (line,) = capsys.readouterr().err.splitlines()
    with pytest.raises(ConfigError, match=f"{message}.*--device cpu") as raised:
        select_device("cuda")
    assert line == f"computing on the CPU, because {raised.value}".replace(
        ", or use --device cpu", ""
    )
    with pytest.raises(ConfigError, match=f"cuda:1.*{message.partition('.*')[2]}"):
        zoo.load("factorized-puppets", device="cuda:1")


def test_a_working_gpu_is_tried_once_and_its_own_tensors_do_not_make_it_full(gpu, capsys):
    assert select_device().type == "cuda"
    gpu.state = 0
    assert select_device("cuda").type == select_device().type == "cuda"
    assert (gpu.probed, capsys.readouterr().err) == (["cuda"], "")


def test_by_default_a_full_gpu_is_left_for_a_free_one(gpu, monkeypatch, capsys):
    monkeypatch.setattr(device, "_probe_gpu", lambda each: 2**33 if each.index == 1 else 0)
    assert select_device() == select_device() == torch.device("cuda:1")
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("computing on cuda:1, because the GPU")


def test_the_cpu_on_request_does_not_touch_the_gpu(gpu):
    with use_device("cpu"):
        select_device()
    assert gpu.probed == []


def test_a_gpu_that_has_become_free_can_be_asked_for(gpu):
    gpu.state = NO_MEMORY
    assert select_device().type == "cpu"
    gpu.state = 2**33
    assert select_device("cuda").type == "cuda"


def test_a_rank_tries_only_its_own_gpu_and_never_takes_the_cpu_alone(gpu, monkeypatch):
    for name, value in {"RANK": "1", "WORLD_SIZE": "2", "LOCAL_RANK": "1"}.items():
        monkeypatch.setenv(name, value)
    gpu.state = NO_MEMORY
    with use_device(None), pytest.raises(ConfigError, match=r"cuda:1.* is full"):
        distributed.get_rank_info("pytorch")
    assert gpu.probed == ["cuda:1"]


@pytest.mark.slow
def test_predict_works_on_the_cpu_of_such_a_machine(gpu, tmp_path, capsys):
    from PIL import Image

    gpu.state = NO_KERNEL
    Image.new("RGB", (64, 64)).save(tmp_path / "a.png")
    words = [
        "predict",
        "keypointgan-puppets",
        str(tmp_path / "a.png"),
        "--out",
        str(tmp_path / "o"),
    ]
    assert main([*words, "--device", "cuda"]) == 2
    assert main(words) == 0
    assert (tmp_path / "o" / "a_landmarks.csv").is_file()
    assert capsys.readouterr().err.count("computing on the CPU") == 1


@pytest.mark.parametrize(
    ("text", "kind", "message"),
    [
        (NO_KERNEL, RunError, "^the GPU cannot be used .*no kernel image.*--device cpu"),
        (NO_MEMORY, ConfigError, "If other programs fill the GPU.*--device cpu"),
    ],
)
def test_a_later_failure_is_not_blamed_on_the_config(
    text, kind, message, tmp_path, monkeypatch, capsys
):
    def fail(*_, **__):
        raise RuntimeError(text)

    monkeypatch.setattr("registry.training.step.TrainModule.forward", fail)
    with pytest.raises(kind, match=message):
        dry_run(load_config(write_config(tmp_path)))
    monkeypatch.setattr("zoo.commands.list.run", fail)
    assert main(["list"]) == 1
    (line,) = capsys.readouterr().err.splitlines()
    assert text.partition("\n")[0] in line
    assert "--device cpu" in line
