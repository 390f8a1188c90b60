"""Several processes give the scores of one, from their own batches; metrics send no images."""

import json
import pickle
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

import numpy as np
import pytest
import torch
from torch.nn import functional as F

from components.baselines import KeypointBaselines
from components.metrics.l1 import L1
from registry import METRICS, build
from registry.config.sections import Data
from registry.contract import Landmarks, Layers, Outputs
from registry.data.loader import LazyDatasets
from registry.evaluation import batch_loop
from registry.evaluation.batch_loop import Share, is_divisible, score_predictors
from registry.evaluation.leakage import LeakageDetector
from tests.support.runs import start_two_ranks
from zoo.cli import main

SIDE, LENGTH, BATCH_SIZE = 64, 14, 3
STEM = dict(type="encoders/stem", width=1, out_channels=2)


def find_points(images):
    colours = F.adaptive_avg_pool2d(images, (1, 2)).flatten(2)
    return Landmarks(xy=8 * (colours - 0.5), prob=images / images.sum((2, 3), keepdim=True))


OPTIONS = {
    "embedding_distance": dict(encoder=STEM, weights="own"),
    "keypoint_distance": dict(detector=find_points),
    "lpips": dict(trunk="random"),
    "motion_error": dict(gap=1),
    "pck": dict(reference=(0, 1)),
}
OF_CLIPS = {"fvd": dict(weights="random"), "state_error": {}}
NAMES = sorted(name.partition("/")[2] for name in METRICS.names() if name.count("/") == 1)


class Noise:
    """Two clips of random frames. It records which ones are read."""

    def __init__(self, has_clips):
        self.has_clips, self.read = has_clips, set()

    def __len__(self):
        return LENGTH

    def sample(self, index, rng):
        self.read.add(index)
        images = rng.integers(256, size=(12, SIDE, SIDE, 3), dtype=np.uint8)
        item = dict(name=f"clip{index // 7}/{index:06d}", source=images[0], target=images[1])
        item |= dict(keypoints=rng.uniform(-1, 1, (3, 2)), mask=rng.random((SIDE, SIDE)) > 0.5)
        return item | ({"frames": images} if self.has_clips else {})


def predict(batch):
    if batch.frames is not None:
        states = batch.frames[:, 2:, :, 0, :2]
        return Outputs(frames=batch.frames[:, 2:] ** 2, states=states**2, true_states=states)
    image = batch.driving
    layers = Layers(foreground=image, background=image, mask=image[:, :1])
    return Outputs(landmarks=find_points(image), render=image**2, layers=layers)


def score(metric, patch, world_size, has_clips=False, observe=lambda cfg, datasets: ()):
    """Play the processes as threads; return the results, and what each read and sent."""
    local, barrier = threading.local(), threading.Barrier(world_size, timeout=120)
    chunk, replies, sizes = [], {}, []

    def exchange(work, items):
        remaining = iter(items)
        while True:
            barrier.wait()
            if not local.rank:
                chunk[:] = map(pickle.dumps, islice(remaining, world_size))
            barrier.wait()
            if not chunk:
                return
            replies[local.rank] = pickle.dumps(work(pickle.loads(chunk[local.rank])))
            barrier.wait()
            for rank, item in () if local.rank else enumerate(chunk):
                sizes.append(len(replies[rank]))
                yield pickle.loads(item), pickle.loads(replies[rank])

    def run(rank):
        local.rank = rank
        datasets, guesses = LazyDatasets(Data()), {}
        for split in ("fit", "test"):
            datasets.replace(split, Noise(has_clips))
        cfg = {"data": {}, "evaluate": {"batch_size": BATCH_SIZE}}
        arguments = {"m": metric}, datasets, "test", cfg, torch.device("cpu"), guesses
        observers = observe(cfg, datasets)
        scored = score_predictors({"model": predict}, *arguments, observers, together=True)
        return [scored["model"]["m"], *guesses.values()], observers, sorted(datasets("test").read)

    patch.setattr(batch_loop, "map_distributed", exchange)
    patch.setattr(Share, "of_this_process", lambda: Share(local.rank, world_size))
    with ThreadPoolExecutor(world_size) as pool:
        metrics, observers, read = zip(*pool.map(run, range(world_size)))
    return [each.compute() for each in metrics[0]] + list(observers[0]), read, sum(sizes)


def assert_same(actual, expected):
    if isinstance(expected, dict):
        assert actual.keys() == expected.keys()
        actual, expected = list(actual.values()), list(expected.values())
    if isinstance(expected, (list, tuple)):
        for pair in zip(actual, expected, strict=True):
            assert_same(*pair)
    elif isinstance(expected, float):
        assert actual == pytest.approx(expected, rel=1e-6, nan_ok=True)
    else:
        assert actual == expected


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[pytest.mark.slow] * (name == "fvd")) for name in NAMES]
)
def test_each_metric_gives_the_score_of_one_process(name, monkeypatch):
    torch.manual_seed(0)
    node = {"type": f"metrics/{name}", **(OPTIONS | OF_CLIPS).get(name, {})}
    metric = build(node, "m", "metrics")
    assert is_divisible(metric) == (name != "health")  # which keeps the images
    if name == "fvd":  # I3D takes seconds for each clip
        metric.network = torch.nn.Sequential(torch.nn.AdaptiveAvgPool3d(1), torch.nn.Flatten())
    alone, _, _ = score(metric, monkeypatch, 1, name in OF_CLIPS)
    shared, read, num_bytes = score(metric, monkeypatch, 3, name in OF_CLIPS)
    assert_same(shared, alone)
    assert read[0] == list(range(6 if is_divisible(metric) else LENGTH))
    assert (read[1], read[2]) == ([6, 7, 8, 9, 10, 11], [12, 13])
    mask_sums = 2 * 8 * SIDE**2 * (name == "mask_iou")  # one for each process
    assert num_bytes - mask_sums < 3 * SIDE**2  # one of their 8 images


def test_a_process_may_get_no_batch(monkeypatch):
    metric = build({"type": "metrics/mask_iou"}, "m", "metrics")
    assert_same(score(metric, monkeypatch, 8)[0], score(metric, monkeypatch, 1)[0])


@pytest.mark.parametrize("max_frames", [3, 100])
def test_baselines_and_leaks_are_those_of_one_process(max_frames, monkeypatch):
    def observe(cfg, datasets):
        return [KeypointBaselines(), LeakageDetector(cfg, datasets)]

    monkeypatch.setattr("components.baselines.MAX_FIT_FRAMES", max_frames)
    monkeypatch.setattr("registry.evaluation.leakage.MAX_SAMPLES", max_frames)
    monkeypatch.setattr(batch_loop, "BATCHES_PER_MESSAGE", 1)
    outcomes = []
    for world_size in (1, 3):
        (*_, baselines, leakage), read, _ = score(L1(), monkeypatch, world_size, observe=observe)
        outcomes.append((baselines.predict(), leakage.digest({}), leakage.warnings("last")))
    np.testing.assert_equal(*outcomes)
    assert "data.fit has" in outcomes[0][2][0]
    assert read[0] == list(range(6))


def test_an_observer_of_a_user_sees_every_batch(monkeypatch):
    class Listing(list):
        def update(self, batch):
            self.extend(batch.name)

    (*_, names), _, _ = score(L1(), monkeypatch, 3, observe=lambda *_: [Listing()])
    assert [int(name[-6:]) for name in names] == list(range(LENGTH))


class Counting(L1):
    """A user's subclass, which gathers more than its base knows of."""

    count = 0

    def update(self, outputs, batch):
        super().update(outputs, batch)
        self.count += len(batch.target)

    def compute(self):
        return {**super().compute(), "count": self.count}


def test_a_metric_of_a_user_sees_every_batch(monkeypatch):
    results, _, _ = score(Counting(), monkeypatch, 3)
    assert [(row["n"], row["count"]) for row in results] == [(LENGTH, LENGTH)] * 2


COUNTING_BYTES = """
import os, pathlib, pickle, sys
from torch import distributed as dist
from zoo.cli import main
file = pathlib.Path(sys.argv[-1]).with_suffix("." + os.environ["RANK"])
sizes = []
def count(collective, position):
    def call(*args):
        sizes.append(len(pickle.dumps(args[position])))
        file.write_text(str(sum(sizes)))
        collective(*args)
    return call
dist.gather_object = count(dist.gather_object, 0)
dist.scatter_object_list = count(dist.scatter_object_list, 1)
sys.exit(main(sys.argv[1:]))
"""


@pytest.mark.slow
def test_two_real_processes_send_only_grey_images(tmp_path):
    words = ["evaluate", "factorized-puppets", "--cfg-options", "evaluate.max_items=16"]
    words += ["evaluate.fit_items=16", "evaluate.batch_size=4", "--json"]
    command = [sys.executable, "-c", COUNTING_BYTES, *words, tmp_path / "two.json"]
    ranks = start_two_ranks(command, TORCHELASTIC_RUN_ID="test")
    try:
        outputs = [process.communicate(timeout=300) for process in ranks]
    finally:
        for process in ranks:
            process.kill()
    assert [process.returncode for process in ranks] == [0, 0], outputs
    assert main([*words, str(tmp_path / "one.json")]) == 0
    assert_same(*(json.loads((tmp_path / f"{name}.json").read_text()) for name in ("two", "one")))
    num_bytes = sum(int((tmp_path / f"two.{rank}").read_text()) for rank in (0, 1))
    excerpts = 16 * 2 * 64**2  # a grey image for the baselines, and a thumbnail of as many bytes
    mask_sums = 3 * 8 * 64**2  # one is gathered, and the whole is handed to both
    assert 0 < num_bytes - excerpts - mask_sums < 8 * 3 * 64**2
