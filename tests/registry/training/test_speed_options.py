"""What ``train.compile`` and ``train.cudnn_benchmark`` do, as far as a CPU shows it."""

import pytest
import torch

from components.layers.image_pool import ImagePool
from registry import load_config, train
from registry.training import loop
from tests.support.runs import SHORTEST, write_config

pytestmark = pytest.mark.slow


def test_a_pool_that_fills_is_not_compiled_again():
    graphs = []

    def record(graph, _):
        graphs.append(graph)
        return graph

    pool = ImagePool(size=20, shape=(1, 2, 2))
    step = torch.compile(lambda images: pool(images + 1) * 2, backend=record)
    for _ in range(12):
        assert step(torch.ones(2, 1, 2, 2)).eq(4).all()
    assert len(graphs) == 2  # before the pool, and after it


def test_cudnn_benchmark_holds_only_while_training(tmp_path, monkeypatch):
    seen = []
    run_step = loop.run_train_step

    def record(*arguments):
        seen.append(torch.backends.cudnn.benchmark)
        return run_step(*arguments)

    monkeypatch.setattr(loop, "run_train_step", record)
    cfg = load_config(write_config(tmp_path, text=SHORTEST), {"train.cudnn_benchmark": True})
    train(cfg, tmp_path / "run")
    assert seen == [True, True]
    assert not torch.backends.cudnn.benchmark
