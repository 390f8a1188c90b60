"""``tools/benchmark.py commands``: what users wait for, each command in a fresh process."""

import json
import os
import shlex
import shutil
import statistics
import tempfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from components.data.media.files import VIDEO_SUFFIXES
from tools.benchmarks.processes import Checkout, Finished

Figures = dict[str, float]
Measurement = Callable[[], Figures]

ROOT = Path(__file__).resolve().parents[2]
PROBES = Path(__file__).resolve().with_name("probes.py")
FIRST_CONFIG = "keypointgan_puppets"  # that of the README's first command
WHOLE_FRAME_MODEL = "keypointgan-puppets"
FEW_LABEL_MODEL = "named-rodent-v2"
ANIMATES = "motion-transfer"  # the task of a model for animate
ANIMATION_MODEL = "fomm-puppets"  # it needs no download
NUM_CLIP_FRAMES, NUM_FACE_FRAMES = 1000, 250
NUM_WARM_UP_STEPS, NUM_STEPS = 3, 10


def measure_commands(
    rounds: int,
    threads: int | None = None,
    video: str | None = None,
    model: str | None = None,
    baseline: str | None = None,
    progress: Callable[[str], None] = lambda _: None,
    *,
    num_individuals: int | None = None,
    peers: Sequence[str] = (),
    only_model: bool = False,
) -> dict[str, Any]:
    """Time whole commands, in turns with those of a baseline.

    Args:
        rounds: how often each runs.
        threads: for torch; None for its choice.
        video: a file, or a folder of videos that each command takes together; None for a
            generated clip. The size, the single image and the latency are those of the first.
        model: a few-label model, as for ``zoo.load``; None for ``FEW_LABEL_MODEL``. For a
            model that animates, only ``animate`` is timed, by default on a drawn face.
        baseline: the folder of another checkout, such as that before a change.
        progress: is told what runs next.
        num_individuals: is passed to ``predict`` for that model.
        peers: other programs, each as ``NAME=COMMAND``, in which ``{video}`` stands for that path.
        only_model: time only that model, the peers and decoding.

    Returns:
        ``video`` (``name``, ``frames``, ``width``, ``height``), ``rounds``, ``notes``, and the
        results of :func:`run_in_turns` in three groups. ``commands`` have ``seconds`` of wall time,
        ``processor`` seconds, ``mib`` and, on the video, ``frames_per_second`` and
        ``frames_per_processor_second``. ``training`` has the times of all steps, and ``steps`` and
        ``seconds_per_step`` of the config itself. ``latency`` has the times of one frame, with
        ``seconds_p99`` and the share of frames in which an animal was ``found``.

    Raises:
        FileNotFoundError: the video does not exist, or the baseline is no checkout.
        ValueError: a peer is not of that form.
        ZooError: a command failed.
    """
    programs = dict(map(_parse_peer, peers))
    checkouts = list_checkouts(threads, baseline)
    if video is not None and not (Path(video).is_file() or _list_videos(Path(video))):
        raise FileNotFoundError(f"the video '{video}' is not a file, nor a folder of videos.")
    current, model = checkouts["current"], model or FEW_LABEL_MODEL
    ref = str(Path(model).resolve()) if Path(model).exists() else model
    with tempfile.TemporaryDirectory() as folder:
        progress("preparing")
        clip, image = Path(video or Path(folder, "clip.mp4")).absolute(), Path(folder, "frame.png")
        animates = model != FEW_LABEL_MODEL and _probe(current, "model_task", ref) == ANIMATES
        only_model = only_model or animates
        if video is None and animates:
            _probe(current, "write_face_clip", clip, str(NUM_FACE_FRAMES))
        elif video is None:
            _probe(current, "write_clip", clip, str(NUM_CLIP_FRAMES))
        files = _list_videos(clip) or [clip]
        width, height = _probe(current, "write_first_frame", files[0], image)
        frames = _probe(current, "decode", *files)

        commands: dict[str, dict[str, Measurement]] = {
            "decoding alone": {"current": partial(_time, current, frames, PROBES, "decode", *files)}
        }
        training = {}
        for name, checkout in checkouts.items():
            if animates or not only_model:
                animator = ref if animates else ANIMATION_MODEL
                run = partial(_time_animation, checkout, animator, image, files[0])
                commands.setdefault("animate", {})[name] = run
            if animates:
                continue
            tracking: list[str | Path] = ["predict", ref, clip]
            # this also fills the caches of bytecode and files, so that no round is needed for that
            tracking += [] if _probe(checkout, "has_detector", ref) else ["--crop"]
            tracking += ["--individuals", str(num_individuals)] if num_individuals else []
            rows: dict[str, list[str | Path]] = {
                "prepare video": ["prepare", "video", clip],
                "predict, whole frames": ["predict", WHOLE_FRAME_MODEL, clip, "--no-video"],
                "predict, whole frames, overlay": ["predict", WHOLE_FRAME_MODEL, clip],
                "predict, few labels, crop": [*tracking, "--no-video"],
                "predict, few labels, crop, overlay": tracking,
                "predict, one image": ["predict", WHOLE_FRAME_MODEL, image],
            }
            for title, words in rows.items():
                if not only_model or words[: len(tracking)] == tracking:
                    count = frames if clip in words else 0
                    run = partial(_time, checkout, count, "-m", "zoo", *words, "--out", "out")
                    commands.setdefault(title, {})[name] = run
            if not only_model:
                steps = _probe(checkout, "count_steps", FIRST_CONFIG)
                training[name] = partial(_time_training, checkout, steps)
        for title, (program, *arguments) in programs.items():
            peer = Checkout(None, threads, program)
            filled = (each.replace("{video}", str(clip)) for each in arguments)
            commands[title] = {"current": partial(_time, peer, frames, *filled)}

        live = {"current": partial(_probe, current, "latency", ref, files[0])}
        groups: dict[str, Mapping[str, Mapping[str, Measurement]]] = {
            "commands": commands,
            "training": {} if only_model else {f"train {FIRST_CONFIG}": training},
            "latency": {} if only_model else {"zoo.LivePredictor": live},
        }
        results = {key: run_in_turns(group, rounds, progress) for key, group in groups.items()}
    notes = [
        f"{'Animation' if animates else 'Few labels and latency'}: {model}.",
        "Commands include their start-up; memory is that of their largest process.",
    ]
    if "animate" in commands:
        notes.append(
            "The video animates its own first frame. That row's rates are those after the first "
            "frame: the time for a clip of one frame is subtracted."
        )
    if not only_model:
        notes += [
            f"Whole frames and the image: {WHOLE_FRAME_MODEL}. Animation: {ANIMATION_MODEL}.",
            f"Training is extrapolated from {NUM_STEPS} steps of the config and of each that it "
            "trains first, without start-up, data loading and evaluation.",
        ]
    source = {"name": video or "generated", "frames": frames, "width": width, "height": height}
    return {"video": source, "rounds": rounds, **results, "notes": notes}


def list_checkouts(threads: int | None, baseline: str | None) -> dict[str, Checkout]:
    """Return the ``current`` one and any ``baseline``; raise FileNotFoundError if that is none."""
    checkouts = {"current": Checkout(ROOT, threads)}
    if baseline is not None:
        if not Path(baseline, "zoo", "__main__.py").is_file():
            raise FileNotFoundError(
                f"the baseline '{baseline}' has no zoo/__main__.py. Give the folder of a checkout, "
                "such as one from `git worktree add FOLDER COMMIT`."
            )
        checkouts["baseline"] = Checkout(Path(baseline).resolve(), threads)
    return checkouts


def run_in_turns(
    rows: Mapping[str, Mapping[str, Measurement]], rounds: int, progress: Callable[[str], None]
) -> dict[str, dict[str, Figures]]:
    """Run each variant of each row once per round; return the medians of their figures.

    Beside a variant ``baseline``, ``current`` also gets ``speedup`` and ``processor_speedup``: the
    baseline's wall and CPU time over its own.
    """
    samples = {title: {name: list[Figures]() for name in row} for title, row in rows.items()}
    for number in range(rounds):
        for title, variants in rows.items():
            for name, measure in variants.items():
                progress(f"{title}: {name}, round {number + 1} of {rounds}")
                samples[title][name].append(measure())
    results: dict[str, dict[str, Figures]] = {}
    for title, row in samples.items():
        medians = results[title] = {
            name: {key: statistics.median(run[key] for run in runs) for key in runs[0]}
            for name, runs in row.items()
        }
        if "baseline" in medians:
            current, baseline = medians["current"], medians["baseline"]
            current["speedup"] = baseline["seconds"] / current["seconds"]
            current["processor_speedup"] = baseline["processor"] / current["processor"]
    return results


def _list_videos(folder: Path) -> list[Path]:
    return sorted(file for file in folder.glob("*") if file.suffix.lower() in VIDEO_SUFFIXES)


def _parse_peer(text: str) -> tuple[str, list[str]]:
    """Return the name and the words of ``NAME=COMMAND``; no shell ever sees them."""
    name, _, command = text.partition("=")
    if not name or "{video}" not in command:
        raise ValueError(f"--peer '{text}' must be NAME=COMMAND, with {{video}} in the command.")
    words = shlex.split(command, posix=os.name != "nt")
    if shutil.which(words[0]) is None:
        raise FileNotFoundError(f"--peer {name}: '{words[0]}' is no program. Give its whole path.")
    return name, words


def _probe(checkout: Checkout, function: str, *arguments: str | Path) -> Any:
    return _last_reply(checkout.run(PROBES, function, *arguments))


def _last_reply(finished: Finished) -> Any:
    return json.loads(finished.stdout.splitlines()[-1])


def _time(checkout: Checkout, frames: int, *words: str | Path) -> Figures:
    _, seconds, processor, mib = checkout.run(*words)
    figures = {"seconds": seconds, "processor": processor, "mib": mib}
    if frames:
        figures["frames_per_second"] = frames / seconds
        figures["frames_per_processor_second"] = frames / processor
    return figures


def _time_animation(checkout: Checkout, ref: str, image: Path, video: Path) -> Figures:
    """Time ``animate``; its rates leave out what a clip of one frame takes."""
    one, whole = (
        _time(checkout, 0, "-m", "zoo", "animate", ref, image, driving, "--out", "out.mp4")
        for driving in (image, video)
    )
    later_frames = _probe(checkout, "decode", video) - 1
    for rate, key in (
        ("frames_per_second", "seconds"),
        ("frames_per_processor_second", "processor"),
    ):
        if whole[key] > one[key]:  # a very short clip is lost in the noise
            whole[rate] = later_frames / (whole[key] - one[key])
    return whole


def _time_training(checkout: Checkout, steps: Mapping[str, int]) -> Figures:
    """Return the time that a few steps of each config imply for all of its ``steps``."""
    figures = {"seconds": 0.0, "processor": 0.0, "mib": 0.0}
    for config, count in steps.items():
        requests = f"time {NUM_WARM_UP_STEPS}\ntime {NUM_STEPS}\n"
        finished = checkout.run(
            f"{checkout.root}/tools/benchmark.py", "serve", config, stdin=requests
        )
        reply = _last_reply(finished)
        seconds = statistics.mean(reply["seconds"])
        figures["seconds"] += count * seconds
        figures["processor"] += count * statistics.mean(reply["processor_seconds"])
        figures["mib"] = max(finished.mib, figures["mib"])
        if config == FIRST_CONFIG:
            figures |= {"steps": count, "seconds_per_step": seconds}
    return figures
