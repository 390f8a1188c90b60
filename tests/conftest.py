"""One thread: the tests are many and small, and must not depend on the number of cores.

Datasets in their official layout, the sets prepared from them and a tiny run are made once for all
tests.
"""

import atexit
import gc
import os
import sys
import tempfile
from functools import cache, partial
from importlib import import_module
from pathlib import Path

os.environ.setdefault("OMP_NUM_THREADS", "1")
os.environ.setdefault("ORT_DISABLE_TELEMETRY", "1")  # some tests import onnxruntime themselves
# The library movement uses numba, whose OpenMP would raise torch's threads and stop forked tests.
os.environ |= {"NUMBA_NUM_THREADS": "1", "NUMBA_THREADING_LAYER": "workqueue"}
# With a timeout of more than 24 days, httpcore2 2.19 overflows for a host of one address, such as
# the Hub on loopback. The Hub's client reads this variable once, when it is imported.
if timeout := os.environ.get("HF_HUB_ETAG_TIMEOUT"):
    os.environ["HF_HUB_ETAG_TIMEOUT"] = str(min(int(timeout), 24 * 60 * 60))
sys.path.insert(0, str(Path(__file__).parents[1]))

import tests.support.bytecode  # noqa: F401  before the libraries, whose bytecode it caches

# isort: split
import cv2
import mmengine.config  # noqa: F401  its yapf caches a file, which must be whole before processes share it
import pytest
import torch

torch.set_num_threads(1)
cv2.setNumThreads(0)

MAX_GPU_PROCESSES = 12  # each takes about 1 GB of the GPU's memory

# neither the user's installed weights nor their lab's namespace; subprocesses inherit both
ZOO_HOME = tempfile.TemporaryDirectory(prefix="keypoint-zoo-home-")
os.environ["KEYPOINT_ZOO_HOME"] = ZOO_HOME.name
os.environ["KEYPOINT_ZOO_NAMESPACE"] = ""
os.environ["KEYPOINT_ZOO_FEATURE_CACHE"] = str(Path(ZOO_HOME.name, ".features"))


@pytest.hookimpl(wrapper=True)
def pytest_cmdline_main(config):
    """Make `pytest -m gpu` quick: collect only its folder, and compile on many cores at once."""
    if config.option.markexpr == "gpu" and not hasattr(config, "workerinput"):
        if not torch.cuda.is_available():  # skipping every test would look like a success
            raise pytest.UsageError("-m gpu: torch finds no CUDA device. Try keypoint-zoo doctor.")
        if config.args_source != pytest.Config.ArgsSource.ARGS:
            config.args[:] = [str(Path(__file__).with_name("gpu"))]
        config.option.dist = "worksteal"
        config.option.maxprocesses = MAX_GPU_PROCESSES
        config.pluginmanager.register(import_module("tests.support.results_file").ResultsFile())
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Spare the garbage collector the libraries and the tests, which stay until the end."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        atexit.register(gc.unfreeze)  # or extension modules report what was frozen as leaked
        gc.set_threshold(*gc.get_threshold()[:2], 200)  # full collections took 5 % of the time
        gc.enable()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Refuse a promise in the third tier, before `-m` deselects it."""
    for item in items:
        if item.get_closest_marker("promise") and item.get_closest_marker("exhaustive"):
            message = (
                f"{item.nodeid} checks a promise, so .ci/run must run it. Remove its mark "
                "'exhaustive', and make the test cheaper if it takes too long."
            )
            # unlike an exception, a report gets from a parallel worker to the terminal
            report = pytest.CollectReport(item.nodeid, "failed", message, [])
            item.ihook.pytest_collectreport(report=report)


def pytest_runtest_setup():
    """Begin each test with one thread: with more, `compare` and `fit` would start processes."""
    if torch.get_num_threads() != 1:
        torch.set_num_threads(1)


def pytest_unconfigure():
    """Remove the folder for installed weights."""
    ZOO_HOME.cleanup()


@pytest.fixture(autouse=True, scope="session")
def single_download_attempts():
    """No test waits for a server to recover; test_download_retries.py turns the retries on."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("zoo.convert.download.RETRY_SECONDS", ())
        yield


@pytest.fixture(autouse=True, scope="session")
def cached_detections(pytestconfig, tmp_path_factory):
    """Share the outputs of the published DETR between all workers and calls of pytest."""
    if hasattr(pytestconfig, "cache"):
        folder = pytestconfig.cache.mkdir("detections")
    else:
        folder = tmp_path_factory.mktemp("detections")
    load = partial(import_module("tests.support.detector_cache").load_cached_model, folder)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("zoo.tracking.finders.networks.object_detector.load_model", load)
        yield


@pytest.fixture(autouse=True, scope="session")
def cached_checkpoints():
    """Unpickle the same bytes only once."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(torch, "load", import_module("tests.support.checkpoint_cache").load)
        yield


@pytest.fixture(autouse=True, scope="session")
def short_animations():
    """Let a run draw 6 frames for its GIF; all 48 take longer than a few steps."""
    from components.hooks import summary

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(summary, "draw_frames", partial(summary.draw_frames, frames=6))
        yield


@pytest.fixture(scope="module")
def short_summaries():
    """Let runs measure 8 training images and draw 2 frames; this takes longer than a few steps."""
    from components.hooks import summary
    from registry.data import out_of_distribution

    with pytest.MonkeyPatch.context() as patch:
        for module, name, size in (
            (out_of_distribution, "fit_ood_detector", {"images": 8}),
            (summary, "draw_frames", {"frames": 2}),
        ):
            patch.setattr(module, name, partial(getattr(module, name), **size))
        yield


@pytest.fixture(scope="module")
def short_verdicts():
    """Let runs on frames judge their landmarks by two steps of optical flow, and not by 96."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("components.diagnostics.pose_scores.NUM_PAIRS", 1)
        patch.setattr("components.diagnostics.pose_scores.PAIR_GAP", 2)
        yield


@pytest.fixture(scope="session")
def tiny_run(tmp_path_factory):
    """The folder of a finished run of `tiny_config`. Copy it before changing it."""
    from registry.training.runner import train
    from tests.support.runs import tiny_config

    folder = tmp_path_factory.mktemp("tiny_run")
    train(tiny_config(folder), folder / "work")
    return folder / "work"


@pytest.fixture(scope="session")
def release(tmp_path_factory):
    """Write a dataset of tests/support/readers by name; return its folder, to be only read."""

    @cache
    def one(name):
        root = tmp_path_factory.mktemp("release") / name
        import_module(f"tests.support.readers.{name}").write(root)
        return root

    return one


@pytest.fixture(scope="session")
def prepared(release, tmp_path_factory):
    """Prepare a dataset of tests/support/readers by name; return the set's folder."""
    from components.data.store.writer import prepare
    from registry.build import build

    @cache
    def one(name, **options):
        reader = build({"type": f"readers/{name}", "raw": str(release(name)), **options}, name)
        root = tmp_path_factory.mktemp("prepared") / name
        prepare(reader, root, origin={"reader": name, "options": options}, image_size=64)
        return root

    return one


@pytest.fixture
def offline(monkeypatch, tmp_path):
    """No file of the Hub is cached, and none can be downloaded."""
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "empty_cache"))


@pytest.fixture
def register():
    """Return a function that registers a class until the test ends, and gives its config."""
    import registry

    names = []

    def register(role, cls):
        names.append(f"{role}/own/part{len(names)}")
        registry.ROLES[role].register_module(names[-1])(cls)
        return {"type": names[-1]}

    yield register
    for name in names:
        del registry.ROLES[name.partition("/")[0]].module_dict[name]
