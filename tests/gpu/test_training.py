"""Training on a GPU gives the losses of the CPU, in every mode."""

import copy

import pytest
import torch
from torch._dynamo.utils import counters

import zoo
from registry import load_config
from registry.io import checkpoint
from registry.training.runner import train
from tests.project.test_configs import QUICK, data, small  # noqa: F401  data is a fixture
from tests.support.paths import ROOT
from tests.support.runs import read_losses, write_config
from tests.support.tiny.walking_animal import NAMES, annotated, prepare_walk
from tests.zoo.tracking.fewshot.test_fit import TINY_ARGS
from zoo.cli import main

pytestmark = pytest.mark.gpu

NUM_STEPS = 4  # a CUDA graph is recorded in the second step, and replayed from the third
PAPERS = ["keypointgan_h36m", "factorized_bbc", "fomm_vox"]


@pytest.fixture
def losses_of(data, tmp_path, monkeypatch):  # noqa: F811
    """Return a function that trains a narrowed config, and returns the loss of each step."""

    def run(name, device, **settings):
        path = ROOT / f"configs/{name}.py"
        monkeypatch.chdir(data(path))
        cfg = copy.deepcopy(small(path))
        cfg.pop("evaluate", None)
        cfg["train"] |= {"iterations": NUM_STEPS, "log_every": 1, "measure_images": False}
        cfg["train"] |= {"amp": False, "panels_every": 0, "evaluate_every": 0, **settings}
        work_dir = tmp_path / f"run{len(list(tmp_path.iterdir()))}"
        with zoo.use_precision("float32"):
            train(cfg, work_dir, device=device, trial_step=False)
        return read_losses(work_dir)

    return run


@pytest.mark.parametrize("name", QUICK.values())
def test_each_pipeline_trains_as_on_the_cpu(losses_of, name, record_property):
    [expected] = losses_of(name, "cpu", iterations=1)
    exact, mixed = (losses_of(name, "cuda", amp=amp) for amp in (False, True))
    record_property("first_losses", {"cpu": expected, "float32": exact[0], "amp": mixed[0]})
    assert len(exact) == len(mixed) == NUM_STEPS
    assert exact[0] == pytest.approx(expected, rel=2e-3)
    assert mixed[0] == pytest.approx(expected, rel=0.05)


@pytest.mark.usefixtures("real_gpu")
@pytest.mark.parametrize("name", QUICK.values())
def test_each_pipeline_trains_compiled(losses_of, name, record_property):
    eager, compiled = (losses_of(name, "cuda", amp=True, compile=each) for each in (False, True))
    record_property("losses", {"eager": eager, "compiled": compiled})
    assert len(compiled) == NUM_STEPS
    assert compiled[0] == pytest.approx(eager[0], rel=0.05)


@pytest.mark.usefixtures("real_gpu")
@pytest.mark.parametrize("name", PAPERS)
def test_a_papers_step_replays_as_a_cuda_graph(losses_of, name, record_property):
    """With accumulation, which fails if one replay overwrites the gradients of the one before."""
    settings = {"batch_size": 4, "micro_batches": 2}
    eager = losses_of(name, "cuda", **settings)
    counters.clear()
    compiled = losses_of(name, "cuda", compile=True, **settings)
    record_property("losses", {"eager": eager, "compiled": compiled})
    assert not counters["graph_break"]
    assert not counters["inductor"]["cudagraph_skips"]
    assert counters["stats"]["unique_graphs"] == 1
    assert compiled[0] == pytest.approx(eager[0], rel=1e-3)
    assert compiled == pytest.approx(eager, rel=0.02)


def test_a_run_resumes_on_another_device(tmp_path):
    # a pool that never fills: each device would draw other images from it
    options = {"train.log_every": 1, "train.lr_factors": (), "train.lr": 1e-5}
    options |= {"train.measure_images": False, "model.prior.history": 50}
    config = write_config(tmp_path)
    with zoo.use_precision("float32"):
        train(load_config(config, options | {"train.iterations": 6}), tmp_path / "a", device="cpu")
        for device, iterations in ("cpu", 2), ("cuda", 4), ("cpu", 6):
            cfg = load_config(config, options | {"train.iterations": iterations})
            train(cfg, tmp_path / "b", device=device, resume=True)
    assert read_losses(tmp_path / "b") == pytest.approx(read_losses(tmp_path / "a"), rel=2e-3)
    state = checkpoint.load(tmp_path / "b/last.pth")
    assert state["iteration"] == 6


def test_fit_trains_a_model_that_the_cpu_can_use(tmp_path):
    annotated(prepare_walk(tmp_path))
    words = ["fit", str(tmp_path / "set"), "--out", str(tmp_path / "run"), "--device", "cuda"]
    assert main([*words, *TINY_ARGS]) == 0
    model = zoo.load(tmp_path / "run")
    assert model.keypoints["names"] == list(NAMES)
    assert model.predict(torch.rand(1, 3, 64, 64)).landmarks.xy.shape == (1, len(NAMES), 2)
