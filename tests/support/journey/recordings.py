"""Generated frames, and the layouts in which a user may keep them.

Each layout writes the same frames, and returns the path to train on.
"""

from pathlib import Path

import av
import cv2
import numpy as np
from PIL import Image

from components.data.store.writer import prepare
from registry.subjects import Mask, Subjects, SubjectTrack
from zoo.tracking.parts.readers.video import Video

WIDTH, HEIGHT = 72, 60
CLIP_LENGTH = 4
NUM_FRAMES = 2 * CLIP_LENGTH
PREPARED_SIZE = 96  # larger than the frames, so that its compression loses little


def make_frames(seed, transparent=None):
    """Return frames (T, H, W, 3) of a disc that crosses a colourful scene.

    Args:
        seed: chooses the scene.
        transparent: adds a fourth channel that hides the left third, which is "black" or still
            holds the "scene".
    """
    colours = np.random.default_rng(seed).integers(0, 256, (3, 4, 3), np.uint8)
    scene = cv2.resize(colours, (WIDTH, HEIGHT), interpolation=cv2.INTER_CUBIC)
    frames = np.stack([scene] * NUM_FRAMES)
    for t, frame in enumerate(frames):
        cv2.circle(frame, (26 + 4 * t, 18 + 3 * t), 9, (255, 255, 255), cv2.FILLED)
    if not transparent:
        return frames
    if transparent == "black":
        frames[:, :, : WIDTH // 3] = 0
    alpha = np.full_like(frames[..., :1], 255)
    alpha[:, :, : WIDTH // 3] = 0
    return np.concatenate([frames, alpha], axis=-1)


def write_images(frames, folder):
    """Write numbered PNG files, and return their paths."""
    Path(folder).mkdir(parents=True)
    files = [Path(folder, f"{t}.png") for t in range(len(frames))]
    for frame, file in zip(frames, files):
        Image.fromarray(frame).save(file)
    return files


def write_points(path, count):
    """Write a table with ``count`` random keypoints for each image of ``write_images``."""
    points = np.random.default_rng(0).uniform((24, 16), (48, 44), (NUM_FRAMES, count, 2))
    header = ["image", *(f"point{k}_{axis}" for k in range(count) for axis in "xy")]
    rows = [[f"{t}.png", *map(str, pose.ravel())] for t, pose in enumerate(points)]
    Path(path).write_text("".join(",".join(row) + "\n" for row in [header, *rows]))


def as_folder(frames, fit):
    write_images(frames, "recording")
    return "recording"


def as_clips(frames, fit):
    write_images(frames[:CLIP_LENGTH], "clips/first")
    write_images(frames[CLIP_LENGTH:], "clips/second")
    return "clips"


def as_video(frames, fit):
    """Use a codec that loses nothing, and keeps transparency."""
    pixels = "rgba" if frames.shape[-1] == 4 else "rgb24"
    with av.open("recording.mov", "w") as video:
        stream = video.add_stream("png", rate=25, width=WIDTH, height=HEIGHT, pix_fmt=pixels)
        for frame in frames:
            video.mux(stream.encode(av.VideoFrame.from_ndarray(frame, format=pixels)))
        video.mux(stream.encode())
    return "recording.mov"


def as_prepared_set(frames, fit, layout):
    """Store squares; unlike the other layouts, this one decides how frames are fitted."""
    options = {"raw": layout(frames, fit), "autocrop": False}
    origin = {"reader": "video", "options": options}
    prepare(Video(**options), "prepared", origin=origin, image_size=PREPARED_SIZE, fit=fit)
    return "prepared"


class DiscFinder:
    """Masks the disc. Its crop is the whole frame, so that all stages can be compared."""

    def find(self, footage):
        masks = [Mask((frame == 255).all(axis=-1)) for frame in footage]
        boxes = np.tile((0, 0, WIDTH, HEIGHT), (len(masks), 1))
        return Subjects(tracks=[SubjectTrack(start=0, boxes=boxes, crops=boxes, masks=masks)])


def as_set_with_masks(frames, fit):
    options = {"raw": as_folder(frames, fit)}
    origin = {"reader": "video", "options": options}
    reader = Video(**options, finder=DiscFinder())
    prepare(reader, "prepared", origin=origin, image_size=PREPARED_SIZE, fit="stretch")
    return "prepared"
