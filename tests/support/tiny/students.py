"""A red animal with a green eye, and students of it: one set by hand, and one that learns fast."""

from pathlib import Path

import cv2
import numpy as np
import torch
from torch import nn

import zoo
from components.bottlenecks.peak import Peak
from components.data.media.video_writer import write_video
from registry.contract import Encoding
from tests.support.tiny.handheld import BLUE, RED
from tests.support.tiny.recordings import floor
from zoo.catalog import index
from zoo.models.model import Model
from zoo.models.preprocess import Preprocess
from zoo.tracking.finders.students.examples import make_example, save_examples
from zoo.tracking.parts.pipelines.student import MASK_UPSAMPLING, Student

SIZE = (240, 120)
FPS = 12.0
RADIUS = 18
GREEN = (20, 230, 20)
PALE = (190, 75, 75)
EYE = (8, -6)  # from the animal's centre
IMAGE_SIZE = 32
LIGHT_UNET = dict(type="encoders/light_unet", width=8, levels=2)


def draw(path, length, *, eye=lambda t: True, pale=lambda t: False, other=lambda t: None, pan=0):
    """Return frames with the animal at `path(t)`, (x, y) or None, and a blue one at `other(t)`."""
    world = floor(SIZE[0] + pan * length, SIZE[1])
    world[:] = world.mean(axis=-1, keepdims=True)
    frames = [world[:, pan * t : pan * t + SIZE[0]].copy() for t in range(length)]
    for t, frame in enumerate(frames):
        if other(t):
            cv2.circle(frame, other(t), RADIUS, BLUE, -1)
        if path(t):
            cv2.circle(frame, path(t), RADIUS, PALE if pale(t) else RED, -1)
            if eye(t):
                cv2.circle(frame, np.add(path(t), EYE).tolist(), 3, GREEN, -1)
    return frames


def disc(center):
    """Return the animal's true mask (H, W)."""
    return cv2.circle(np.zeros(SIZE[::-1], np.uint8), center, RADIUS, 1, -1) > 0


def iou(first, second):
    return (first & second).sum() / (first | second).sum()


def save_clip(file, frames):
    write_video(file, frames, FPS, quantizer=4)
    return file


def write_examples(file):
    """Write what a finder's teacher would make of three frames."""
    centers = [(40, 60), (80, 50), (120, 70)]
    pairs = zip(draw(centers.__getitem__, 3), map(disc, centers))
    save_examples(Path(file), [make_example(f, np.float32(m), (0, 0, *SIZE)) for f, m in pairs])


def write_masked_set(root):
    """Prepare a clip of the animal, with its true masks."""
    masks, centers = root.with_name(f"{root.name}_masks"), [(40 + 8 * t, 60) for t in range(8)]
    masks.mkdir()
    for t, center in enumerate(centers):
        cv2.imwrite(str(masks / f"{t:05d}.png"), 255 * disc(center).astype(np.uint8))
    clip = save_clip(root.with_suffix(".mp4"), draw(centers.__getitem__, len(centers)))
    zoo.prepare(clip, root, masks=masks, size=64)


class Colours(nn.Module):
    """Its map is how green a pixel is, and its features are how red the pixels of a cell are."""

    fills = ("maps", "features")

    def __init__(self):
        super().__init__()
        cells = MASK_UPSAMPLING**2
        self.green = nn.Conv2d(3, 1, 1)
        self.red = nn.Conv2d(3, cells, MASK_UPSAMPLING, MASK_UPSAMPLING)
        self.green.weight.data = 30 * torch.tensor([-0.5, 1, -0.5]).view(1, 3, 1, 1)
        self.green.bias.data.zero_()
        redness = 40 * torch.tensor([1, -0.5, -0.5]).view(1, 3, 1, 1)
        self.red.weight.data = redness * torch.eye(cells).view(cells, 1, *self.red.kernel_size)
        self.red.bias.data.fill_(-12)

    def forward(self, image):
        return Encoding(maps=self.green(image), features=self.red(image))


def make_colour_student():
    """Return a loaded student that needs no training; a pale or eyeless animal is doubted."""
    cells = MASK_UPSAMPLING**2
    student = Student(encoder=Colours(), bottleneck=Peak(), num_landmarks=1, feature_channels=cells)
    head = student.subject_head
    head.weight.data.zero_()
    head.weight.data[:cells, :, 1, 1] = torch.eye(cells)
    head.weight.data[cells, :, 1, 1] = 0.4 / cells
    head.bias.data = torch.tensor([0.0] * cells + [-1.8, -9.0])
    student.usual_score.fill_(0.5)
    student.smallest_window.fill_(0.2)
    keypoints = dict(count=1, names=["eye"], edges=[], flip_pairs=[], semantics="discovered")
    return Model.from_pipeline(
        student.eval(),
        entry=index.find_entry("discovery-student"),
        keypoints=keypoints,
        preprocess=Preprocess(64),
    )


def small_student(num_landmarks, iterations):
    """Return the options that make a student's config learn the animal within seconds."""
    return {
        "image_size": IMAGE_SIZE,
        "model.encoder": {**LIGHT_UNET, "num_landmarks": num_landmarks},
        "model.feature_channels": LIGHT_UNET["width"],
        "train.iterations": iterations,
        "train.lr": 0.02,
        "train.log_every": 0,
    }
