"""Generated footage of a camera in the hand, and a stand-in for DINOv2 that knows only colours."""

import cv2
import numpy as np
import torch
from torch.nn import functional as F

from registry.subjects import Mask, Subjects, SubjectTrack
from tests.support.tiny.recordings import floor
from zoo.cli import main
from zoo.tracking.finders.networks.attending_backbone import Patches
from zoo.tracking.parts.detectors.features import Features

RED, BLUE = (215, 40, 30), (30, 60, 220)


def shot(length=12, size=(160, 96), *, pan=4, zoom=0.0, present=None, still=False, bystander=False):
    """Return frames of a red body before a panning camera, and its true masks.

    The body swings, unless it stands `still` on the floor. The `bystander` is blue and rests.
    """
    width, height = size
    world = floor(width + 120 + abs(pan) * length, height + 60)
    frames, masks = [], []
    for t in range(length):
        scale = 1 + zoom * t
        centre = 60 + width / 2 + pan * t, 30 + height / 2
        shift = np.array(size) / 2 - scale * np.array(centre)
        affine = np.column_stack((scale * np.eye(2), shift))
        frame = cv2.warpAffine(world, affine, size)
        mask = np.zeros((height, width), np.uint8)
        place = (
            (80 + width / 2, centre[1]) if still else (centre[0] + 12 * np.sin(t / 3), centre[1])
        )
        if bystander:
            other = np.rint(affine @ (105 + width / 2 + 20, centre[1] - 28, 1)).astype(int)
            cv2.circle(frame, other.tolist(), 12, BLUE, -1)
        if present is None or t in present:
            axes = round(20 * scale), round(11 * scale)
            middle = np.rint(affine @ (*place, 1)).astype(int).tolist()
            cv2.ellipse(mask, middle, axes, 0, 0, 360, 1, -1)
            frame[mask > 0] = RED
        frames.append(frame)
        masks.append(mask > 0)
    return frames, masks


def write_frames(folder, frames):
    folder.mkdir()
    for t, frame in enumerate(frames):
        cv2.imwrite(str(folder / f"{t:03d}.png"), frame[..., ::-1])
    return folder


class ColourBackbone:
    """Its features are a histogram of colours, and it attends to strong ones."""

    patch_size = 2

    def __call__(self, image):
        colours = F.avg_pool2d(image, self.patch_size).movedim(0, -1)
        bins = torch.cartesian_prod(*[torch.linspace(0.1, 0.9, 3)] * 3)
        features = (-8 * (colours[..., None, :] - bins).square().sum(-1)).exp()
        attention = 1 + 30 * (colours.amax(-1) - colours.amin(-1) > 0.55)
        return Patches(features, attention / attention.float().mean())


class ColourFinder(Features):
    """`detectors/features` without its download."""

    _backbone = ColourBackbone()


class RedFinder:
    """What a plugin's author writes: boxes and masks, and nothing else."""

    calls = 0
    colour = RED

    def find(self, footage):
        type(self).calls += 1
        masks = [(frame == self.colour).all(axis=-1) for frame in footage]
        boxes = np.array([cv2.boundingRect(mask.astype(np.uint8)) for mask in masks])
        return Subjects(tracks=[SubjectTrack(start=0, boxes=boxes, masks=[*map(Mask, masks)])])


def prepare(clip, *options):
    out = clip.with_name("set")
    assert main(["prepare", "video", str(clip), "--out", str(out), "--workers", "0", *options]) == 0
    return out
