"""Previews for cards: what a model predicts, on a blank ground, so that no frame is published."""

from __future__ import annotations

import colorsys
from typing import Any

import numpy as np
import torch
from PIL import Image, ImageDraw

SIDE = 400  # of a panel while drawing; halved afterwards, which smooths the lines
PANELS = 5
GREY = (200, 200, 200)


def draw_preview(model: Any, dataset: Any) -> Image.Image:
    """Return a row of panels for evenly spaced items of a test set.

    A panel has the landmarks of one frame; for a forecaster, their x over time, in grey as detected
    and in colour as forecast.
    """
    preview = Image.new("RGB", (PANELS * SIDE, SIDE), "white")
    for column, index in enumerate(np.linspace(0, len(dataset) - 1, PANELS).astype(int)):
        item = dataset.sample(int(index), np.random.default_rng(0))
        panel = Image.new("RGB", (SIDE, SIDE), "white")
        canvas = ImageDraw.Draw(panel)
        canvas.rectangle((4, 4, SIDE - 5, SIDE - 5), outline=GREY, width=2)
        with torch.no_grad():
            if "frames" in item:
                draw_forecast(canvas, model, item["frames"])
            else:
                draw_landmarks(canvas, model, item["target"])
        preview.paste(panel, (column * SIDE, 0))
    return preview.reduce(2)


def draw_landmarks(canvas: ImageDraw.ImageDraw, model: Any, image: Any) -> None:
    points = to_pixels(model.predict(to_tensor(image[None])).landmarks.xy[0])
    for a, b in model.limbs():
        canvas.line([*points[a], *points[b]], fill=GREY, width=6)
    for k, (x, y) in enumerate(points):
        canvas.ellipse((x - 9, y - 9, x + 9, y + 9), fill=colour(k, len(points)))


def draw_forecast(canvas: ImageDraw.ImageDraw, model: Any, frames: Any) -> None:
    states, context = model.read(to_tensor(frames)[None]), model.context
    future = model.predictor(states[:, :context], len(frames) - context)[:, context - 1 :]
    forecast = torch.cat([states[:, context - 1 : context], future], dim=1)
    times = np.linspace(10, SIDE - 10, len(frames)).tolist()
    for track in to_pixels(states[0, ..., 0].T):
        canvas.line(list(zip(times, track)), fill=GREY, width=4)
    tracks = to_pixels(forecast[0, ..., 0].T)
    for k, track in enumerate(tracks):
        canvas.line(list(zip(times[context - 1 :], track)), fill=colour(k, len(tracks)), width=4)


def to_tensor(images: Any) -> torch.Tensor:
    return torch.from_numpy(np.array(images)).permute(0, 3, 1, 2) / 255


def to_pixels(coordinates: torch.Tensor) -> list[list[float]]:
    return ((coordinates + 1) * SIDE / 2).tolist()


def colour(k: int, count: int) -> tuple[int, ...]:
    return tuple(round(255 * value) for value in colorsys.hsv_to_rgb(k / count, 0.85, 0.85))
