"""The parts of the suite ``commands`` that are no commands: ``python probes.py FUNCTION ARGS``.

Each runs in a process of its own and prints its result as JSON. The file is run by its path, so
that it also works with the code of another checkout.
"""

import itertools
import json
import sys
import time
from typing import Any

import cv2
import numpy as np

CLIP_SIZE, FACE_SIZE = (640, 480), 256
NUM_LATENCY_FRAMES = 300


def write_clip(path: str, num_frames: str) -> None:
    """Write a video of a dark animal, seen from above, that walks round a bright arena."""
    from components.data.media.video_writer import write_video

    width, height = CLIP_SIZE
    grain = np.random.default_rng(0).normal(0, 12, (height, width))
    floor = (200 + cv2.GaussianBlur(grain, (0, 0), 1.5)).astype(np.uint8)
    cv2.rectangle(floor, (0, 0), (width - 1, height - 1), (110,), 24)
    # offsets along and across the body, and radii, in pixels: body, head, ears, tail
    ellipses = [(0, 0, 46, 24), (42, 0, 24, 14), (38, 15, 7, 7), (38, -15, 7, 7), (-75, 0, 36, 2)]

    def draw(t: int) -> Any:
        frame, phase = floor.copy(), t / 25
        centre = complex(width / 2 + 190 * np.cos(phase), height / 2 + 130 * np.sin(phase))
        heading = np.angle(complex(-190 * np.sin(phase), 130 * np.cos(phase)))
        for along, across, length, breadth in ellipses:
            point = centre + complex(along, across) * np.exp(1j * heading)
            box = ((point.real, point.imag), (2 * length, 2 * breadth), np.degrees(heading))
            cv2.ellipse(frame, box, (30,), -1)
        return cv2.cvtColor(cv2.GaussianBlur(frame, (0, 0), 1.2), cv2.COLOR_GRAY2RGB)

    write_video(path, map(draw, range(int(num_frames))), 30)


def write_face_clip(path: str, num_frames: str) -> None:
    """Write a video of a drawn face that speaks, blinks and sways."""
    from components.data.media.video_writer import write_video
    from tools.zoo.talking_face import iter_talking_face

    write_video(path, iter_talking_face(FACE_SIZE, int(num_frames)), 25)


def write_first_frame(video: str, path: str) -> list[int]:
    """Write the first frame of a video as an image; return its width and height."""
    from components.data.media.video import VideoReader

    frame = next(iter(VideoReader(video)))
    cv2.imencode(".png", cv2.cvtColor(frame, cv2.COLOR_RGB2BGR))[1].tofile(path)
    return [frame.shape[1], frame.shape[0]]


def decode(*videos: str) -> int:
    """Decode videos to RGB and do nothing else; return the number of frames."""
    from components.data.media.video import VideoReader

    return sum(len(VideoReader(video, warn=False)) for video in videos)


def count_steps(config: str) -> dict[str, int]:
    """Return the iterations of a config, and of those that are trained before it, by name."""
    from registry import load_config

    def iterations(name: str, cfg: Any) -> dict[str, int]:
        counts = {name: cfg["train"]["iterations"]}
        for origin in cfg.get("origins", {}).items():
            counts |= iterations(*origin)
        return counts

    return iterations(config, load_config(config))


def has_detector(ref: str) -> bool:
    """Return whether a model finds its instances in whole frames."""
    import zoo

    return zoo.load(ref).instance_detector is not None


def model_task(ref: str) -> str:
    """Return the task of a model."""
    import zoo

    return zoo.load(ref).task


def latency(ref: str, video: str) -> dict[str, float]:
    """Time ``zoo.LivePredictor`` on the first frames of a video, without decoding them.

    Returns:
        The median and the 99th percentile of the wall time, the median CPU time, all in seconds,
        and the share of the frames in which an animal was found.
    """
    import zoo
    from components.data.media.video import VideoReader

    predictor = zoo.LivePredictor(ref, example=next(iter(VideoReader(video))))
    wall, processor, found = [], [], []
    for frame in itertools.islice(VideoReader(video), NUM_LATENCY_FRAMES):
        wall_start, cpu_start = time.perf_counter(), time.process_time()
        poses = predictor(frame)
        wall.append(time.perf_counter() - wall_start)
        processor.append(time.process_time() - cpu_start)
        found.append(np.isfinite(poses.xy).any())
    return {
        "seconds": float(np.median(wall)),
        "seconds_p99": float(np.percentile(wall, 99)),
        "processor": float(np.median(processor)),
        "found": float(np.mean(found)),
    }


if __name__ == "__main__":
    from zoo.errors import ZooError

    try:
        sys.stdout.write(f"\n{json.dumps(globals()[sys.argv[1]](*sys.argv[2:]))}\n")
    except (OSError, ZooError) as error:
        sys.exit(" ".join(str(error).split()))
