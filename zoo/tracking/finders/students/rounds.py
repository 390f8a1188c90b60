"""Teach a student in rounds of lessons and training. An interrupted call resumes in its folder.

Each round has a subfolder ``round_N``, which holds an ordinary training run. The file
``examples.npz`` in it marks that the round's lessons are complete.
"""

import json
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import torch
from torch import distributed as dist

from registry.build import build_model
from registry.config.input_size import get_image_size
from registry.config.loader import load_config
from registry.image_size import require_square
from registry.io import checkpoint
from registry.io.atomic import write_json
from registry.runtime.allocator import stop_keeping_memory
from registry.runtime.device import select_device, use_device
from registry.runtime.progress import progress_bar, write_line
from registry.runtime.workers import open_pool
from registry.training.networks import train_network
from registry.training.runner import Interrupted
from zoo.tracking.finders.students.examples import load_examples, save_examples
from zoo.tracking.finders.students.following import Observer
from zoo.tracking.finders.students.lessons import Course, Lessons

EXAMPLES_FILE = "examples.npz"
FRAMES_FILE = "frames.json"
TRAINED_PARTS = ("encoder", "subject_head")


def check_weights(config: str) -> None:
    """Raise ConfigError now, and not after the first lesson, if a backbone is missing."""
    with checkpoint.keep_rng_state():
        build_model(load_config(config))


def teach_student(
    lessons: Lessons,
    begin: Callable[[], None],
    config: str,
    folder: Path,
    num_rounds: int,
    frames_per_round: int,
) -> Observer | None:
    """Return the student after its last round; None if the teacher has found nothing to teach.

    Args:
        lessons: chooses and annotates the keyframes of the recording.
        begin: gives the first lesson, before there is a student to choose one.
        config: the name or the file of the config of one round.
        folder: receives a subfolder for each round.
        num_rounds, frames_per_round: the number of rounds, and the number of keyframes that the
            teacher sees in each round after the first.

    Raises:
        KeyboardInterrupt: training was stopped, and has written its checkpoint.
    """
    observer = None
    for number in range(num_rounds):
        own = folder / f"round_{number}"
        if (own / EXAMPLES_FILE).is_file():
            lessons.course = _load_course(own)
        else:
            if observer is None:
                write_line(f"teaching a network to find the subject, in {num_rounds} rounds")
                begin()
            else:
                _give_lessons(lessons, observer, frames_per_round, f"{number + 1}/{num_rounds}")
            if not lessons.course.examples:
                return None
            _save_course(own, lessons.course)
        options: dict[str, Any] = {"data.train.file": str(own / EXAMPLES_FILE)}
        options["train.seed"] = number
        if number:
            options["train.init"] = dict.fromkeys(TRAINED_PARTS, f"round_{number - 1}")
        observer = _train(load_config(config, options), own)
    return observer


def _give_lessons(lessons: Lessons, observer: Observer, count: int, name: str) -> None:
    with progress_bar(count, f"teaching the finder, round {name}", "keyframes") as progress:
        for length in lessons.give(observer, count):
            progress.update(length)


@torch.inference_mode(False)  # the caller may only want to predict
@torch.enable_grad()
def _train(cfg: Mapping[str, Any], folder: Path) -> Observer:
    file = folder / "last.pth"
    if not file.is_file() or checkpoint.load(file)["iteration"] < cfg["train"]["iterations"]:
        if dist.is_available() and dist.is_initialized():
            # The other processes of the launcher have their own recordings, and must not join in.
            device = select_device()
            if device == torch.device("cuda"):  # in a new process, that would be the first GPU
                device = torch.device("cuda", torch.cuda.current_device())
            with open_pool(1) as pool:
                pool.submit(_train_apart, cfg, folder, str(device)).result()
        else:
            _run(cfg, folder, None)
    student = build_model(cfg, to_fill=True)
    checkpoint.load_submodule(student, checkpoint.load(file), "pipeline", str(file))
    size = get_image_size(cfg)
    assert size is not None
    return Observer(student.to(select_device()).eval(), require_square(size, "a student"))


def _train_apart(cfg: Mapping[str, Any], folder: Path, device: str) -> None:
    os.environ.pop("TORCHELASTIC_RUN_ID", None)
    _run(cfg, folder, device)


def _run(cfg: Mapping[str, Any], folder: Path, device: str | None) -> None:
    try:
        with checkpoint.keep_rng_state(), use_device(device):
            train_network(cfg, folder, trial_step=False)
    except Interrupted as stop:
        raise KeyboardInterrupt from stop
    finally:
        stop_keeping_memory()


def _save_course(folder: Path, course: Course) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    write_json(folder / FRAMES_FILE, {"taught": course.taught, "asked": course.asked})
    save_examples(folder / EXAMPLES_FILE, course.examples)


def _load_course(folder: Path) -> Course:
    frames = json.loads((folder / FRAMES_FILE).read_bytes())
    return Course(load_examples(folder / EXAMPLES_FILE), **frames)
