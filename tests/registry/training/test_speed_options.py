"""What ``train.compile``, TF32 and ``train.cudnn_benchmark`` do, as far as a CPU shows it."""

from functools import partial

import pytest
import torch

from components.layers.image_pool import ImagePool
from components.layers.instance_norm import InstanceNorm
from registry import ConfigError, load_config, train
from registry.runtime.precision import use_precision
from registry.training import loop
from tests.support.runs import PLAIN, read_losses, tiny_config, write_config

pytestmark = pytest.mark.slow


def test_a_pool_that_fills_is_not_compiled_again():
    graphs = []

    def record(graph, _):
        graphs.append(graph)
        return graph

    pool = ImagePool(size=20, shape=(1, 2, 2))
    step = torch.compile(lambda images: pool(images + 1) * 2, backend=record, fullgraph=True)
    for _ in range(12):
        assert step(torch.ones(2, 1, 2, 2)).eq(4).all()
    assert len(graphs) == 1


@pytest.mark.parametrize("affine", [False, True])
def test_compiled_instance_norm_equals_torchs_and_keeps_channels_last(affine):
    torch.manual_seed(0)
    norm, reference = InstanceNorm(3, affine=affine), torch.nn.InstanceNorm2d(3, affine=affine)
    for parameter in norm.parameters():
        torch.nn.init.normal_(parameter)
    reference.load_state_dict(norm.state_dict())
    maps = (5 + torch.randn(2, 3, 4, 6)).contiguous(memory_format=torch.channels_last)
    found = torch.compile(norm, backend="eager", fullgraph=True)(maps)
    torch.testing.assert_close(found, reference(maps))
    assert found.is_contiguous(memory_format=torch.channels_last)


def test_float32_turns_tf32_off_within_its_block():
    convolutions = torch.backends.cudnn.conv
    with use_precision("auto"):
        assert convolutions.fp32_precision == "tf32"
    with use_precision("float32"):
        assert convolutions.fp32_precision in ("ieee", "none")  # none: the default, ieee
    assert convolutions.fp32_precision == "tf32"


def test_a_run_compiles_its_losses_too(tmp_path, monkeypatch):
    graphs = []

    def record(graph, _, options):
        graphs.append(graph.print_readable(print_output=False))
        return graph

    monkeypatch.setattr(torch, "compile", partial(torch.compile, backend=record))
    losses = {}
    for compiles in False, True:
        options = {"train.compile": compiles, "train.iterations": 2}
        folder = tmp_path / str(compiles)
        train(load_config(write_config(tmp_path, text=PLAIN), options), folder)
        losses[compiles] = read_losses(folder)
    [graph] = graphs
    assert "components/losses" in graph.replace("\\", "/")
    assert losses[True] == pytest.approx(losses[False], rel=1e-4)


def test_compiling_and_checkpointing_are_refused_together(tmp_path):
    options = {"train.compile": True, "train.checkpointing": True}
    with pytest.raises(ConfigError, match=r"cannot be combined with train\.checkpointing"):
        train(load_config(write_config(tmp_path, text=PLAIN), options), tmp_path / "run")


def test_cudnn_benchmark_holds_only_while_training(tmp_path, monkeypatch):
    seen = []
    run_step = loop.run_train_step

    def record(*arguments):
        seen.append(torch.backends.cudnn.benchmark)
        return run_step(*arguments)

    monkeypatch.setattr(loop, "run_train_step", record)
    train(tiny_config(tmp_path, PLAIN, cudnn_benchmark=True), tmp_path / "run")
    assert seen == [True, True]
    assert not torch.backends.cudnn.benchmark
