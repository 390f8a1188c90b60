"""A run of another length has all its schedules in proportion."""

import re

import pytest
import torch

from components.diagnostics.schedule_notes import describe_late_schedules
from registry import build, load_config
from registry.training.optim.optimizer import build_schedulers
from tests.support.paths import PART_FILES

BASE = {
    "model": {
        "type": "pipelines/reconstruction",
        "encoder": {"type": "encoders/anchored"},
        "motion": {"type": "motions/thin_plate", "dropout_warmup": 300, "dropout_until": 600},
    },
    "losses": {
        "late": {
            "type": "losses/delayed",
            "start": 400,
            "loss": {"type": "losses/flow_points", "warmup": 200},
        },
        "likelihood": {"type": "losses/likelihood", "milestones": [500, 800]},
        "flow": {"type": "losses/flow_agreement"},
    },
    "train": {"iterations": 1000, "batch_size": 2, "lr": 1.0},
}


def test_nested_listed_and_default_steps_are_scaled():
    cfg = load_config(BASE, {"train.iterations": 100})
    assert cfg["losses"]["late"]["start"] == 40
    assert cfg["losses"]["late"]["loss"]["warmup"] == 20
    assert cfg["losses"]["likelihood"]["milestones"] == [50, 80]
    assert cfg["losses"]["flow"] == {"type": "losses/flow_agreement"}
    assert cfg["model"]["encoder"]["steps"] == 15
    assert [cfg["model"]["motion"][f"dropout_{key}"] for key in ("warmup", "until")] == [30, 60]


def test_an_option_holds_and_no_schedule_is_turned_off():
    cfg = load_config(BASE, {"losses.late.start": 400, "train.iterations": 1})
    assert cfg["losses"]["late"]["start"] == 400
    assert cfg["losses"]["late"]["loss"]["warmup"] == 1
    assert "before losses.late.start=400." in describe_late_schedules(cfg, 1)
    assert describe_late_schedules(BASE, 1000) is None


def test_a_long_run_can_be_built():
    node = {"type": "encoders/anchored", "num_landmarks": 2, "steps": 150_000}
    node["encoder"] = {"type": "encoders/unet", "out_channels": 2, "widths": [4, 2]}
    assert build(node, "encoder", "encoders").warmup.steps == 150_000


def test_mmengines_schedulers_give_the_same_rates_at_the_same_share_of_the_run():
    from mmengine.optim import OptimWrapper

    nodes = [
        {"type": "LinearLR", "start_factor": 0.1, "end": 200, "by_epoch": False},
        {"type": "MultiStepLR", "milestones": [600], "gamma": 0.5, "by_epoch": False},
    ]
    cfg = load_config({**BASE, "param_scheduler": nodes}, {"train.iterations": 10})
    wrapper = OptimWrapper(torch.optim.SGD([torch.zeros(1, requires_grad=True)], lr=1.0))
    schedulers = build_schedulers(cfg["param_scheduler"], wrapper, 10, 0)
    rates = []
    for _ in range(10):
        rates.append(wrapper.param_groups[0]["lr"])
        wrapper.step()
        for scheduler in schedulers:
            scheduler.step()
    assert rates == pytest.approx([0.1] + [1.0] * 5 + [0.5] * 4)


def test_an_initialised_part_follows_the_length_of_its_init_config():
    cfg = {**BASE, "train": {**BASE["train"], "init": {"encoder": "first"}}}
    cfg["origins"] = {"first": BASE}
    shorter = load_config(cfg, {"train.iterations": 500})
    assert "steps" not in shorter["model"]["encoder"]
    assert shorter["model"]["motion"]["dropout_until"] == 300
    shorter = load_config(cfg, {"origins.first.train.iterations": 100})
    assert shorter["origins"]["first"]["model"]["encoder"]["steps"] == 15
    assert shorter["model"]["encoder"]["steps"] == 15
    assert shorter["model"]["motion"]["dropout_until"] == 600


def test_each_part_that_counts_steps_names_its_schedules():
    counts_steps = re.compile(r"\b(Warmup|MotionDropout)\(|\(StepCounter\)")
    for file in PART_FILES.values():
        text = file.read_text("utf-8")
        if counts_steps.search(text):
            assert "schedule_arguments" in text, file
