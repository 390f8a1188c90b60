"""`tools/benchmark.py gpu`, on a CPU with narrowed networks."""

import json
from concurrent.futures import ProcessPoolExecutor

import pytest

from tests.support import processes
from tools import benchmark
from tools.benchmarks import gpu

NARROW = ["width=2", "losses.perceptual.width=2", "image_size=32"]


def take_single_steps():
    gpu.NUM_WARM_UP_STEPS = gpu.STEPS_PER_ROUND = 1


def open_pool(workers, context):
    return ProcessPoolExecutor(workers, processes.get_context(), take_single_steps)


@pytest.mark.slow
def test_each_result_is_saved_before_the_next_is_measured(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(gpu, "CONFIGS", ["factorized_bbc"])
    monkeypatch.setattr(gpu, "MODES", {"default": {}, "wrong": {"train.lr": "high"}})
    monkeypatch.setattr(gpu, "INFERENCE", [("predict", "factorized-puppets", "face")])
    monkeypatch.setattr(gpu, "NUM_FRAMES", 4)
    monkeypatch.setattr(gpu, "NUM_WARM_UP_FRAMES", 2)
    monkeypatch.setattr(gpu, "PERIOD", 1)
    monkeypatch.setattr(gpu, "PERSON_SIZE", 32)
    monkeypatch.setattr(gpu, "ProcessPoolExecutor", open_pool)
    file, saved_before_inference = tmp_path / "gpu.json", []
    write_clips = gpu._write_clips

    def look_and_write_clips(folder):
        saved_before_inference.extend(json.loads(file.read_text())["results"])
        return write_clips(folder)

    monkeypatch.setattr(gpu, "_write_clips", look_and_write_clips)
    words = ["gpu", "--device", "cpu", "--batch", "2", "--rounds", "1", "--json", str(file)]
    assert benchmark.main([*words, "--cfg-options", *NARROW]) == 0

    step, failure, prediction = json.loads(file.read_text())["results"]
    assert saved_before_inference == [step, failure]
    # 200,000 steps of 128 items, in passes of two
    assert step["hours"] == pytest.approx(200_000 * 64 * step["seconds"] / 3600)
    assert "train.lr" in failure["error"]
    assert 0 < prediction["frames_per_second"] < prediction["decoding"]
    assert "factorized_bbc, wrong: failed" in capsys.readouterr().out
