"""The sections of `benchmark`, and that its variants compute the same. No time is compared."""

import pytest
import torch

from components.layers.conv import conv3x3
from registry import build, load_config
from registry.runtime.precision import select_precision
from tools.benchmarks import io_variants, model_variants, op_variants, suites
from tools.benchmarks.timing import Setup, time_variants


def test_sections_have_the_names_of_the_command_line():
    assert list(suites.SECTIONS) == ["ops", "train", "infer", "zoo", "data"]


def test_every_variant_of_a_section_is_measured(monkeypatch):
    variants = {"first": lambda: None, "second": lambda: None}
    monkeypatch.setitem(suites.SECTIONS, "ops", lambda setup: [("title", variants)])
    monkeypatch.setattr(suites, "keep_freed_memory", lambda: None)
    [(title, timings)] = suites.measure("ops", 1, Setup("cpu"))
    assert (title, list(timings)) == ("title", ["first", "second"])


def test_the_fast_convolution_gives_the_results_and_gradients_of_torch():
    torch.manual_seed(0)
    reference, ours = op_variants.convolution_variants("cpu", conv3x3, 16).values()
    for actual, expected in zip(ours(), reference(), strict=True):
        assert (actual - expected).norm() / expected.norm() < 1e-4


@pytest.mark.slow
def test_the_variants_of_a_network_find_the_same_landmarks(monkeypatch):
    def narrow(name, options):
        return load_config(name, {**options, "width": 4, "losses.perceptual.width": 4})

    monkeypatch.setattr(model_variants, "load_config", narrow)
    variants = model_variants.prediction_variants(Setup("cpu"), "keypointgan_h36m", 1)
    reference, ours = variants.values()
    with torch.no_grad():
        torch.testing.assert_close(ours(), reference(), atol=1e-4, rtol=0)


def test_the_startup_variants_that_need_no_torch_run():
    variants = io_variants.startup_variants()
    for name in ("nothing", "import zoo; zoo.list()"):
        variants[name]()  # It raises if the program fails.


@pytest.mark.slow
def test_the_backbone_is_timed_in_float32_and_in_the_precision_of_the_device(monkeypatch):
    small = {"layers": (0, 1), "input_size": 56}  # a narrower network would stay in float32
    monkeypatch.setattr(model_variants, "build", lambda node: build(node | small))
    torch.manual_seed(0)
    variants = model_variants.backbone_variants("cpu", 1)
    assert {"float32", select_precision(torch.device("cpu"))} <= set(variants)
    exact, *others = (run().maps for run in variants.values())
    for maps in others:
        assert (maps - exact).norm() / exact.norm() < 0.1
    for cost in time_variants(variants, 1, "cpu").values():
        assert cost.mib >= exact.nbytes / 2**20
