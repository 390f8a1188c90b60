"""Time the README's journey on a long video, beside MediaPipe Pose.

    python tools/docs/measure_long.py CLIP [--subject BOX] [--boxes CSV] [--seconds 10 600]
        [--mediapipe PYTHON]

Each journey runs in a fresh process on one core, and all times are CPU seconds. Longer recordings
play CLIP back and forth, and shorter ones are its beginning.
With unchanged code, repeating the command keeps what is finished.
"""

import argparse
import csv
import json
import os
import shutil
import sys
from collections.abc import Callable, Sequence
from functools import partial
from itertools import cycle, islice
from pathlib import Path
from typing import Any

import av
import cv2
import numpy as np
from score_records import choose_work_folder

import zoo
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from registry.findings import collect_findings
from tools.benchmarks.processes import Checkout

SCRIPT = Path(__file__).resolve()
ROOT = SCRIPT.parents[2]
CONFIG = "discovery_student"
MIN_FOLLOWED_IOU, MAX_ELSEWHERE_IOU = 0.3, 0.1
WARM_UP_FRAMES = 3
QUANTIZER = 23

Figures = dict[str, Any]


def take_journey(clip: str, config: str, subject: str | None, boxes: str | None) -> Figures:
    """Run the README's lines in the current folder; with true boxes, also on the raw video."""
    figures: Figures = {}

    def timed(name: str, function: Callable[..., Any], *args: Any, **options: Any) -> Any:
        start = sum(os.times()[:4])
        result = function(*args, **options)
        figures[name] = round(sum(os.times()[:4]) - start, 1)
        return result

    with collect_findings() as findings:
        data = timed("prepare", zoo.prepare, clip, subject=subject)
    run = timed("train", zoo.train, config, data)
    tracks = timed("predict", zoo.predict, run, data)
    timed("overlay", tracks.save_overlay, "overlay.mp4")
    figures["journey"] = round(sum(os.times()[:4]), 1)
    taught = (each.values["count"] for each in findings if each.code == "student_taught")
    figures["frames of SAM 2"] = next(taught, None)
    if boxes is not None:
        figures["masks of prepare"] = score_masks(data.read_masks(), boxes)
        model = zoo.load(run)
        subject = None if config == CONFIG else subject  # a student knows its own
        zoo.predict(model, clip, frames=slice(WARM_UP_FRAMES), subject=subject)
        tracks = timed("raw", zoo.predict, model, clip, subject=subject, masks=True)
        figures["frames per second"] = round(len(tracks.xy) / figures.pop("raw"), 1)
        figures["masks of predict"] = score_masks(tracks.masks, boxes)
    return figures


def score_masks(masks: Any, boxes: str) -> Figures:
    """Return the percentages of the labelled frames with a mask on the subject, and elsewhere."""
    overlaps = []
    with Path(boxes).open(encoding="utf-8") as file:
        for row in csv.DictReader(file):
            first = np.array([float(row["x0"]), float(row["y0"])])
            stop = np.array([float(row["x1"]), float(row["y1"])]) + 1
            mask = masks[int(row["frame"])][0] if int(row["frame"]) < len(masks) else [[0]]
            x, y, width, height = cv2.boundingRect(np.asarray(mask, np.uint8))
            sides = np.minimum(stop, (x + width, y + height)) - np.maximum(first, (x, y))
            shared = sides.clip(0).prod()
            union = (stop - first).prod() + width * height - shared
            overlaps.append(shared / union if width else np.nan)
    iou = np.array(overlaps)
    shares = {"followed": iou >= MIN_FOLLOWED_IOU, "elsewhere": iou < MAX_ELSEWHERE_IOU}
    return {name: round(100 * float(flags.mean()), 1) for name, flags in shares.items()}


def write_length(clip: Path, seconds: int, file: Path) -> None:
    """Write a video that plays a clip back and forth; only one period is encoded."""
    reader = VideoReader(clip)
    frames, length = list(reader), round(seconds * reader.fps)
    if length <= 2 * len(frames):
        write_video(file, (frames + frames[::-1])[:length], reader.fps, quantizer=QUANTIZER)
        return
    period = file.with_name("period.mp4")
    write_video(period, frames + frames[::-1], reader.fps, quantizer=QUANTIZER)
    count = round(length / (2 * len(frames)))
    with av.open(str(period)) as source, av.open(str(file), "w") as target:
        stream = source.streams.video[0]
        copy = target.add_stream_from_template(stream)
        packets = [packet for packet in source.demux(stream) if packet.size]
        for index, packet in enumerate(islice(cycle(packets), count * len(packets))):
            offset = index // len(packets) * stream.duration
            shifted = av.Packet(bytes(packet))
            shifted.pts, shifted.dts = packet.pts + offset, packet.dts + offset
            shifted.time_base, shifted.is_keyframe = stream.time_base, packet.is_keyframe
            shifted.stream = copy
            target.mux(shifted)


def measure_journey(args: argparse.Namespace, seconds: int | None, folder: Path) -> Figures:
    """Return the figures of one journey."""
    clip = args.clip
    if seconds is not None:
        clip = folder / "clip.mp4"
        Checkout(ROOT).run(SCRIPT, stdin=_call("write", folder, args.clip, seconds, clip))
    boxes = None if seconds else args.boxes
    finished = Checkout(ROOT, 1).run(
        SCRIPT, stdin=_call("journey", folder, clip, CONFIG, args.subject, boxes)
    )
    return {**json.loads(finished.stdout.splitlines()[-1]), "MiB": round(finished.mib)}


def measure_mediapipe(args: argparse.Namespace, folder: Path) -> Figures:
    """Return the rate of MediaPipe Pose, with its start-up."""
    peer = Checkout(None, 1, args.mediapipe)
    finished = peer.run(SCRIPT.parent / "peers/mediapipe_pose.py", args.clip)
    return {"frames per second": round(len(VideoReader(args.clip)) / finished.processor, 1)}


def _call(*words: Any) -> str:
    return json.dumps(words, default=str)


def _answer_call() -> None:
    """Do what `measure_journey` asks of a fresh process."""
    task, folder, *arguments = json.load(sys.stdin)
    os.chdir(folder)
    os.environ["KEYPOINT_ZOO_FEATURE_CACHE"] = str(Path(folder) / "features")  # which is empty
    if task == "write":
        clip, seconds, file = arguments
        write_length(Path(clip), seconds, Path(file))
    else:
        print(json.dumps(take_journey(*arguments)))


def _absolute(text: str) -> Path:
    return Path(text).absolute()


def main(words: Sequence[str]) -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("clip", metavar="CLIP", type=_absolute)
    parser.add_argument("--subject", metavar="BOX", help="as for prepare video")
    parser.add_argument("--boxes", type=_absolute, help="true ones: frame, x0, y0, x1, y1")
    parser.add_argument("--seconds", nargs="+", type=int, default=[], help="of further recordings")
    parser.add_argument("--mediapipe", metavar="PYTHON", help="an interpreter that has it")
    parser.add_argument("--work", type=_absolute, default="work_dirs/long")
    args = parser.parse_args(words)
    args.work = choose_work_folder(args.work, args.clip, args.subject, args.boxes)

    tasks: dict[str, Callable[[Path], Figures]] = {}
    if args.mediapipe:
        tasks["mediapipe"] = partial(measure_mediapipe, args)
    for seconds in (None, *args.seconds):
        name = f"{seconds}_seconds" if seconds else "once"
        tasks[name] = partial(measure_journey, args, seconds)
    for name, measure in tasks.items():
        file = args.work / name / "figures.json"
        if not file.is_file():
            shutil.rmtree(file.parent, ignore_errors=True)  # resuming would shorten the times
            file.parent.mkdir(parents=True)
            file.write_text(json.dumps(measure(file.parent)), "utf-8")
        print(name, file.read_text("utf-8"), flush=True)


if __name__ == "__main__":
    if sys.argv[1:] or sys.stdin.isatty():
        main(sys.argv[1:])
    else:
        _answer_call()
