"""Measure how fast this machine trains, and predict and show how long a ``fit`` will take."""

import math
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import torch
from tqdm import tqdm

from registry.build import build, build_model
from registry.config.sections import parse_section
from registry.errors import ConfigError
from registry.runtime.device import select_device, synchronize
from registry.runtime.modules import to_channels_last
from registry.runtime.precision import convert_network, select_precision
from registry.runtime.process_state import use_threads
from registry.runtime.progress import REFRESH_INTERVAL_S, progress_bar
from registry.training.optim.optimizer import build_optimizer
from registry.training.step import TrainModule, build_optim_wrapper, run_train_step
from zoo.tracking.fewshot.planning.plan import MAX_HELD_OUT
from zoo.tracking.fewshot.planning.schedule import Stage, StageMaker
from zoo.tracking.fewshot.recipe import FEATURES, PIXELS
from zoo.tracking.fewshot.training.head_training import finetuning_config, training_config
from zoo.training.process_pool import worker_environments

MEASURED_SECONDS = 0.25  # for each figure
MAX_TIMED_CALLS = 5  # so that a resumed fit with little left to do makes only a dozen steps more
# Seconds that do not depend on the steps: starting a worker process, a training of the network on
# the pixels, and a training of a head, which loads the backbone.
WORKER_SECONDS, PIXEL_RUN_SECONDS, HEAD_RUN_SECONDS = 8.0, 1.0, 2.5
# Costs relative to training the network on the pixels on one image: making a view, decoding a
# frame with one model, and a step of the detector.
VIEW_COST, DECODING_COST, DETECTOR_STEP_COST = 1.0, 1.5, 7.0
NUM_CANDIDATES = 18  # models that validation compares
LINE_INTERVAL_S = 60.0  # if stderr is not a terminal
STEPS = 1000


@dataclass(frozen=True)
class StepTime:
    """Seconds of one step at a config's batch size, and what each further such batch adds."""

    first: float
    further: float

    def seconds(self, iterations: float, batch_factor: int) -> float:
        """Return the time of a training."""
        return iterations * (self.first + (batch_factor - 1) * self.further)


UNKNOWN_STEP = StepTime(0.1, 0.1)


class Timing:
    """Predicts seconds from steps that it times on random images, with the threads of a worker.

    Args:
        maker: the recipe and the labels.
        fold_ratio: as in ``Schedule``.
    """

    def __init__(self, maker: StageMaker, fold_ratio: float) -> None:
        self.maker, self.num_workers = maker, len(worker_environments())
        self.run_shares = [1.0] if maker.split or maker.is_propagated else [1.0, *[fold_ratio] * 3]

    def stage_seconds(self, stage: Stage, previous: Stage | None) -> float:
        """Return how long a stage will take, from its pseudo-labels to its saved model."""
        maker, num_runs = self.maker, len(self.run_shares)
        per_image, num_views = self._seconds_per_image, self._num_views(stage)
        jobs = []
        for share in self.run_shares:
            seconds = self._pixels.seconds(share * stage.iterations, stage.batch_factor)
            jobs.append(PIXEL_RUN_SECONDS + seconds)
            if maker.has_backbone:
                step = self._finetuning if stage.finetune else self._head[0]
                seconds = step.seconds(share * stage.head_iterations, stage.batch_factor)
                jobs.append(HEAD_RUN_SECONDS + seconds + VIEW_COST * per_image * num_views)
        num_held_out = MAX_HELD_OUT * (1 if maker.split else 3)
        num_held_out = min(num_held_out, maker.num_labelled // (7 if maker.split else 1))
        if maker.is_propagated:
            num_held_out = 0
        shared = DECODING_COST * per_image * NUM_CANDIDATES * num_held_out
        # the frames are sampled from all, and labelled ones are then left out
        share = stage.num_unlabelled / (maker.num_unlabelled + maker.num_labelled)
        num_unlabelled = min(share, 1) * maker.num_unlabelled
        shared += 2 * DECODING_COST * per_image * num_runs * num_unlabelled
        if maker.has_backbone:  # features that earlier stages have computed are in the cache
            num_cached = 0 if previous is None else self._num_views(previous)
            jobs[1] += self._head[1] * max(num_views - num_cached, 0)
            num_new = 2 * num_held_out if previous is None or stage.finetune else 0
            shared += self._head[1] * (num_new + num_unlabelled)
        workers = 1 if stage.finetune else min(self.num_workers, len(jobs))
        longest = max(sum(jobs[worker::workers]) for worker in range(workers))
        return shared + longest + (WORKER_SECONDS if workers > 1 else 0)

    def detector_seconds(self, iterations: int) -> float:
        """Return about how long the detector will take, with those that validate it."""
        return 2 * iterations * DETECTOR_STEP_COST * self._seconds_per_image

    def _num_views(self, stage: Stage) -> int:
        """Return the views that are really made: all training frames get the same number."""
        count = self.maker.num_labelled
        num_frames = min(count - (count // 7 if self.maker.split else 0), stage.num_views)
        return num_frames * math.ceil(stage.num_views / count)

    @property
    def _seconds_per_image(self) -> float:
        return self._pixels.first / int(self.maker.recipe.configs[PIXELS]["train"]["batch_size"])

    @cached_property
    def _pixels(self) -> StepTime:
        with self._as_worker():
            cfg = self.maker.recipe.configs[PIXELS]
            return _time_steps(cfg, build_model(cfg), cfg["data"]["train"]["image_size"], {})

    @cached_property
    def _head(self) -> tuple[StepTime, float]:
        """A step of the head, and the seconds that the backbone takes for an image."""
        cfg, device = training_config(self.maker.recipe.configs[FEATURES]), select_device()
        size = cfg["data"]["train"]["image_size"]
        with self._as_worker():
            pipeline = build_model(cfg).to(device)
            if "num_views" not in cfg["model"]:
                return _time_steps(cfg, pipeline, size, {}), 0.0
            image = torch.rand(1, 3, size, size, device=device)
            with torch.no_grad():
                features = pipeline.encoder.features(image)[0].movedim(0, -1).half().cpu()
                backbone = pipeline.encoder.backbone
                converted = convert_network(backbone, select_precision(device)) or backbone
                seconds = time_call(lambda: converted(image))
            return _time_steps(cfg, pipeline, size // 2, {"features": features}), seconds

    @cached_property
    def _finetuning(self) -> StepTime:
        recipe = self.maker.recipe
        cfg = finetuning_config(training_config(recipe.configs[FEATURES]), recipe)
        with torch.random.fork_rng(devices=[]):
            size = cfg["data"]["train"]["image_size"]
            return _time_steps(cfg, build_model(cfg), size, {}, try_larger=False)

    @contextmanager
    def _as_worker(self) -> Iterator[None]:
        has_workers = self.num_workers > 1 and (self.maker.has_backbone or not self.maker.split)
        with use_threads(1 if has_workers else None), torch.random.fork_rng(devices=[]):
            yield


def time_call(function: Callable[[], Any]) -> float:
    """Return the mean seconds of a call on the selected device, after one call to warm up."""
    device = select_device().type
    function()
    synchronize(device)
    start, count = time.perf_counter(), 0
    while count < 1 or (count < MAX_TIMED_CALLS and time.perf_counter() - start < MEASURED_SECONDS):
        function()
        synchronize(device)
        count += 1
    return (time.perf_counter() - start) / count


def _time_steps(
    cfg: Mapping[str, Any],
    pipeline: Any,
    size: int,
    extra: Mapping[str, torch.Tensor],
    try_larger: bool = True,
) -> StepTime:
    """Time a config's step; ``extra`` has further tensors of one item."""
    settings, num_keypoints = parse_section(cfg, "train"), cfg["num_landmarks"]
    losses = build(cfg["losses"], "losses", "losses")
    transforms = build(list(cfg["data"].get("transforms", ())), "data.transforms", "transforms")
    module = TrainModule(pipeline, losses, transforms)
    to_channels_last(module.to(select_device())).train()
    wrapper = build_optim_wrapper(build_optimizer(pipeline, settings), settings)
    image = torch.randint(256, (size, size, 3), dtype=torch.uint8)
    item = {
        **dict.fromkeys(("target",) if extra else ("source", "target"), image),
        "keypoints": torch.rand(num_keypoints, 2) - 0.5,
        "visible": torch.ones(num_keypoints),
        "finder_mask": torch.ones(size, size),
        **dict.fromkeys(("presence", "mirrored"), torch.ones(())),
        **extra,
    }

    def seconds(count: int) -> float:
        data = {key: torch.stack([value] * count) for key, value in item.items()}
        data["seed"] = torch.arange(count)
        return time_call(lambda: run_train_step(module, data, wrapper))

    try:
        first = seconds(settings.batch_size)
    except ConfigError, RuntimeError, ValueError:
        # The parts do not fit each other or need real data; their training will say which.
        return UNKNOWN_STEP
    if not try_larger:
        return StepTime(first, first)
    further = seconds(2 * settings.batch_size) - first
    # so few steps are timed that a pause of the machine could turn the difference into nonsense
    return StepTime(
        first, min(max(further, first / (2 if select_device().type == "cpu" else 10)), first)
    )


class Status:
    """Shows what ``fit`` is doing, and how much time is left; use it as a context manager."""

    def __init__(self) -> None:
        self._start = time.monotonic()
        self._activity, self._end = "starting", self._start
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Status:
        self._bar = progress_bar(STEPS, "fit")
        self._bar.bar_format = "{desc}: {note}|{bar}|" if sys.stderr.isatty() else "{desc}: {note}"
        self._bar.leave = False
        self._thread.start()
        return self

    def __exit__(self, *_: Any) -> None:
        self._stop.set()
        self._thread.join()
        self._bar.close()

    def show(self, activity: str, seconds_left: float) -> None:
        """Set the present activity, and the time that the whole ``fit`` still needs."""
        self._activity, self._end = activity, time.monotonic() + seconds_left

    def _run(self) -> None:
        while not self._stop.wait(REFRESH_INTERVAL_S if sys.stderr.isatty() else LINE_INTERVAL_S):
            now = time.monotonic()
            spent, left = now - self._start, self._end - now
            rest = f"about {tqdm.format_interval(left)} left" if left > 0 else "nearly done"
            self._bar.note = f"{self._activity}, {tqdm.format_interval(spent)}, {rest}"
            self._bar.n = min(int(STEPS * spent / (spent + max(left, 0))), STEPS - 1)
            self._bar.refresh()
