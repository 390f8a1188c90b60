"""Draw what a model predicts. A card's preview has a blank ground, so it publishes no frame."""

import colorsys
from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import numpy as np
import torch
from numpy.typing import NDArray
from PIL import Image, ImageDraw

from registry.contract import Batch

Array = NDArray[Any]
Edges = Sequence[Sequence[int]]

SIDE = 200  # of a panel of a card, in pixels
PANELS = 5
SUPERSAMPLING = 3  # lines are drawn this much larger and then reduced, which smooths them
GROUND = (24, 27, 36)
MAX_KEYPOINT_ERROR = 0.2  # in [-1, 1]


class Panel:
    """A transparent layer for points and lines, which are given in pixels of the image below it."""

    def __init__(self, image: Image.Image) -> None:
        self.image = image
        self.layer = Image.new("RGBA", (SUPERSAMPLING * image.width, SUPERSAMPLING * image.height))
        self.canvas = ImageDraw.Draw(self.layer)

    @classmethod
    def blank(cls, width: int, height: int) -> Panel:
        """Return a panel that shows no frame."""
        return cls(Image.new("RGB", (width, height), GROUND))

    def line(self, points: Array, fill: tuple[int, ...], width: float) -> None:
        """Draw a line through points (N, 2); it has a gap at each NaN."""
        for ends in pairwise((points + 0.5) * SUPERSAMPLING):
            if np.isfinite(ends).all():
                self.canvas.line(np.ravel(ends).tolist(), fill, round(width * SUPERSAMPLING))

    def dot(self, point: Array, fill: tuple[int, ...], radius: float) -> None:
        """Draw a point (2,) with a dark rim, unless it is NaN."""
        if np.isfinite(point).all():
            box = (np.concatenate([point - radius, point + radius]) + 0.5) * SUPERSAMPLING
            self.canvas.ellipse(box.tolist(), fill, GROUND, SUPERSAMPLING - 1)

    def pose(self, xy: Array, edges: Edges, radius: float = 4.0) -> None:
        """Draw the last of some poses (T, K, 2), and the earlier ones as fading trails."""
        count = xy.shape[1]
        for t in range(1, len(xy)):
            for k in range(count):
                self.line(xy[t - 1 : t + 1, k], (*colour(k, count), 230 * t // len(xy)), radius / 3)
        for edge in edges:
            self.line(xy[-1, list(edge)], (*GROUND, 160), radius * 0.8)
        for edge in edges:
            self.line(xy[-1, list(edge)], (255, 255, 255), radius * 0.4)
        for k, point in enumerate(xy[-1]):
            self.dot(point, colour(k, count), radius)

    def finish(self) -> Image.Image:
        """Return the image with all that was drawn."""
        layer = self.layer.reduce(SUPERSAMPLING)
        return Image.alpha_composite(self.image.convert("RGBA"), layer).convert("RGB")


def draw_preview(model: Any, dataset: Any) -> Image.Image:
    """Return a row of panels for evenly spaced items of a test set.

    A panel has the pose in one frame. For a set without images, it has the last forecast pose.
    """
    indices = np.linspace(0, len(dataset) - 1, PANELS).astype(int).tolist()
    items = [dataset.sample(index, np.random.default_rng(0)) for index in indices]
    panels = [Panel.blank(SIDE, SIDE) for _ in items]
    with torch.no_grad():
        if "states" in items[0]:
            for panel, index in zip(panels, indices):  # here, only the seed chooses the window
                window = dataset.sample(index, np.random.default_rng(index))
                states = torch.from_numpy(window["states"])[None]
                future = model(Batch(states=states)).states[0, ..., :2].numpy()
                centred = future - future[-1].mean(axis=0)
                panel.pose((centred + 1) * SIDE / 2 - 0.5, model.limbs())
        else:
            frames = [item["frames"][0] if "frames" in item else item["target"] for item in items]
            images = to_tensor(frames)
            poses, edges = model.predict(images).landmarks.xy.numpy(), model.limbs()
            if not edges and has_keypoints(poses, items):
                edges = getattr(dataset, "edges", ())
            for panel, pose in zip(panels, (poses + 1) * SIDE / 2 - 0.5):
                panel.pose(pose[None], edges)
    return side_by_side([panel.finish() for panel in panels])


def has_keypoints(poses: Array, items: Sequence[dict[str, Any]]) -> bool:
    """Return whether poses (N, K, 2) are the labelled keypoints, and not discovered landmarks."""
    if any(np.shape(item.get("keypoints")) != poses.shape[1:] for item in items):
        return False
    errors = np.linalg.norm(poses - np.stack([item["keypoints"] for item in items]), axis=-1)
    return bool(np.nanmedian(errors) < MAX_KEYPOINT_ERROR)


def side_by_side(images: Sequence[Image.Image], gap: int = 4) -> Image.Image:
    """Return images of one height in a row."""
    width = sum(image.width + gap for image in images) - gap
    row, left = Image.new("RGB", (width, images[0].height), "white"), 0
    for image in images:
        row.paste(image, (left, 0))
        left += image.width + gap
    return row


def to_tensor(images: Any) -> torch.Tensor:
    return torch.from_numpy(np.array(images)).permute(0, 3, 1, 2) / 255


def colour(k: int, count: int) -> tuple[int, ...]:
    return tuple(round(255 * value) for value in colorsys.hsv_to_rgb(0.85 * k / count, 0.7, 1.0))
