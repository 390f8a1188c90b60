"""``tools/benchmark.py gpu``: the papers' training steps in each mode, ``predict`` and ``animate``.

The inputs are generated and the VGG has random filters, so no dataset is needed.
"""

import itertools
import multiprocessing
import statistics
import tempfile
import time
import warnings
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ProcessPoolExecutor, wait
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import torch

import zoo
from components.data.media.video_writer import write_video
from registry.config.loader import load_config
from registry.config.sections import parse_section
from registry.errors import MissingWeightsError, format_error
from registry.findings import KeypointZooWarning
from registry.runtime.device import synchronize, use_device
from tools.benchmarks import probes
from tools.benchmarks.step_server import StepServer
from tools.zoo.preview_clips import PERIOD, draw_person
from zoo.errors import ZooError

Result = dict[str, Any]

CONFIGS = ("keypointgan_h36m", "factorized_bbc", "fomm_vox")
MODES: dict[str, dict[str, bool]] = {
    "default": {},
    "--amp": {"train.amp": True},
    "--amp, train.compile": {"train.amp": True, "train.compile": True},
}
NUM_WARM_UP_STEPS = (
    4  # torch records a CUDA graph in the second step, and replays it from the third
)
STEPS_PER_ROUND = 10
# the function, its model, and the subject of the clip
INFERENCE = (
    ("predict", "keypointgan-puppets", "person"),
    ("predict", "named-rodent-v2", "rodent"),
    ("predict", "named-person-v2", "person"),
    ("predict", "keypointgan-faces", "face"),
    ("animate", "fomm-puppets", "person"),
    ("animate", "flow-portraits", "face"),
    ("animate", "factorized-people", "person"),
)
NUM_FRAMES, NUM_WARM_UP_FRAMES = 240, 24
PERSON_SIZE = 256

_server: StepServer  # each worker process keeps one between its calls


def measure_steps(device: str, rounds: int, options: Mapping[str, Any]) -> Iterator[Result]:
    """Time the step of each config in each mode, and yield each result as soon as it is known.

    Each config has a process of its own. They start, and so compile, at the same time, and are
    then timed one after another. The device must therefore hold all three at once.

    Args:
        device: such as ``cuda:0``.
        rounds: the result is the median of so many timings of `STEPS_PER_ROUND` steps.
        options: overrides for all configs, such as ``train.batch_size``.

    Yields:
        ``config`` and ``mode``, and either an ``error`` or these figures: the ``batch`` of one
        forward pass, the ``seconds`` of a step on it, their ``range`` over the rounds, the
        ``start_seconds`` of building, compiling and warming up, the peak memory in ``gib``, and
        the ``hours`` of the config's whole training on this one device, without its first stages.
    """
    context = multiprocessing.get_context("spawn")
    with ExitStack() as stack:
        workers = {name: stack.enter_context(ProcessPoolExecutor(1, context)) for name in CONFIGS}
        for mode, settings in MODES.items():
            starts = {
                name: worker.submit(_start_server, name, {**options, **settings}, device)
                for name, worker in workers.items()
            }
            wait(starts.values())
            for name, worker in workers.items():
                result: Result = {"config": name, "mode": mode}
                try:
                    result |= starts[name].result()
                    result |= worker.submit(_time_steps, device, rounds).result()
                except Exception as error:  # such as a full memory; the other rows may still work
                    yield result | {"error": format_error(error)}
                    continue
                num_passes = _count_items(name) / result["batch"]
                yield result | {"hours": num_passes * result["seconds"] / 3600}


def _count_items(name: str) -> int:
    """Return the number of items in all batches of a config's training."""
    settings = parse_section(load_config(name), "train")
    return int(settings.iterations * (settings.total_batch_size or settings.batch_size))


def _start_server(name: str, options: Mapping[str, Any], device: str) -> Result:
    global _server
    start = time.perf_counter()
    globals().pop("_server", None)  # its memory must not count towards the next mode's peak
    cfg = load_config(name, {"losses.perceptual.weights": "random", **options})
    with use_device(device) as selected:
        if selected.type == "cuda":
            torch.cuda.empty_cache()
            torch.cuda.reset_peak_memory_stats()
        _server = StepServer(cfg, itertools.repeat(_make_noise_batch(cfg, selected)))
        _server.run(NUM_WARM_UP_STEPS)
    return {"batch": _server.settings.batch_size, "start_seconds": time.perf_counter() - start}


def _make_noise_batch(cfg: Mapping[str, Any], device: torch.device) -> dict[str, torch.Tensor]:
    """Return a collated batch, in pinned memory as that of a data loader."""
    count, side = cfg["train"]["batch_size"], cfg["image_size"]
    generator = torch.Generator().manual_seed(0)
    source, target = torch.randint(256, (2, count, side, side, 3), generator=generator).byte()
    arrays = {"source": source, "target": target, "seed": torch.arange(count)}
    if cfg["data"].get("prior"):
        arrays["poses"] = torch.rand(count, cfg["num_landmarks"], 2, generator=generator) - 0.5
    if device.type == "cuda":
        return {key: value.pin_memory() for key, value in arrays.items()}
    return arrays


def _time_steps(device: str, rounds: int) -> Result:
    with use_device(device) as selected:
        seconds = [_server.run(STEPS_PER_ROUND) / STEPS_PER_ROUND for _ in range(rounds)]
        # a CUDA graph's memory counts as reserved, but not as allocated
        peak = torch.cuda.max_memory_reserved() if selected.type == "cuda" else float("nan")
    return {
        "seconds": statistics.median(seconds),
        "range": [min(seconds), max(seconds)],
        "gib": peak / 2**30,
    }


def measure_inference(device: str) -> Iterator[Result]:
    """Time ``zoo.predict`` and ``zoo.animate`` on generated video files, with a loaded model.

    Yields:
        ``function`` and ``model``, and either an ``error`` or the ``frames_per_second`` of one
        call, beside those of ``decoding`` the same file.
    """
    with tempfile.TemporaryDirectory() as folder:
        clips = _write_clips(Path(folder))
        for function, name, subject in INFERENCE:
            result: Result = {"function": function, "model": name}
            picture, short_clip, clip = clips[subject]
            try:
                arguments = [zoo.load(name, device=device)]
                arguments += [picture] if function == "animate" else []
                call = partial(getattr(zoo, function), *arguments)
                with warnings.catch_warnings(action="ignore", category=KeypointZooWarning):
                    call(short_clip)  # the first call loads kernels
                    result["frames_per_second"] = _measure_rate(partial(call, clip), device)
                result["decoding"] = _measure_rate(partial(probes.decode, clip), device)
            except (MissingWeightsError, ZooError) as error:  # above all, a backbone's download
                result["error"] = format_error(error)
            yield result


def _measure_rate(call: Callable[[], Any], device: str) -> float:
    start = time.perf_counter()
    call()
    synchronize(torch.device(device).type)
    return NUM_FRAMES / (time.perf_counter() - start)


def _write_clips(folder: Path) -> dict[str, tuple[str, str, str]]:
    """Return the paths of a picture, a short clip and a long one, by their subject."""
    exercise = draw_person(0, PERSON_SIZE, PERIOD)

    def write_person_clip(path: str, num_frames: str) -> None:
        write_video(path, itertools.islice(itertools.cycle(exercise), int(num_frames)), 25)

    writers = {
        "rodent": probes.write_clip,
        "face": probes.write_face_clip,
        "person": write_person_clip,
    }
    clips = {}
    for subject, write in writers.items():
        picture, short_clip, clip = (
            str(folder / f"{subject}{ending}") for ending in (".png", "_short.mp4", ".mp4")
        )
        write(short_clip, str(NUM_WARM_UP_FRAMES))
        write(clip, str(NUM_FRAMES))
        probes.write_first_frame(clip, picture)
        clips[subject] = picture, short_clip, clip
    return clips


def describe_result(result: Result) -> str:
    """Return one line on a result of :func:`measure_steps` or :func:`measure_inference`."""
    is_step = "config" in result
    title = ("{config}, {mode}" if is_step else "{function} {model}").format(**result)
    if "error" in result:
        return f"{title}: failed: {result['error']}"
    if not is_step:
        rates = "{frames_per_second:.0f} frames/s; decoding alone: {decoding:.0f}"
        return f"{title}: {rates.format(**result)}"
    return (
        f"{title}: {1000 * result['seconds']:.1f} ms for {result['batch']} items, "
        f"{result['gib']:.1f} GiB, {result['start_seconds']:.0f} s to start; "
        f"the config takes {result['hours']:.1f} GPU hours"
    )
