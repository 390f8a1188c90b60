"""The colours of a rodent: its fur, its bare skin, and what an experimenter has put on it."""

from typing import NamedTuple

import cv2
import numpy as np

from components.data.synthetic.noise import Rng, colourize, log_uniform, random_tint, smooth_noise
from registry.type_aliases import Array

COATS = {"black": 0.3, "grey": 0.1, "brown": 0.15, "white": 0.25, "hooded": 0.12, "piebald": 0.08}
# The fur's texture spans -0.1 to 1.1 body lengths from the base of the tail, and 0.3 to each side.
TEXELS, FUR_ORIGIN = 80, 0.1 + 0.3j  # per body length; where the base of the tail lies
_SHAPE = (48, 96)
_ACROSS, _ALONG = (np.indices(_SHAPE, np.float32) / TEXELS) - np.array([[[0.3]], [[0.1]]], "f")
_PINK = np.array([0.86, 0.63, 0.6], np.float32)


class Coat(NamedTuple):
    """The look of one animal; colours are RGB in [0, 1]."""

    fur: Array  # (h, w, 4) float32: colour, and the tufts that roughen the outline
    brightness: float  # of the fur, on average
    sheen: float
    ears: Array
    ear_hollows: Array
    nose: Array
    eyes: Array
    paws: Array
    tail: Array  # (2, 3): at its base and its tip
    tail_opacity: float  # at its tip; a thin, pale tail may vanish
    tail_marks: tuple[int, ...]  # segments with a ring of ink
    headstage: Array | None  # (2, 3): the colours of the cement and of the device
    headstage_size: complex  # half its length and width, in body lengths
    cable: Array | None  # its colour
    cable_width: float


def random_coat(rng: Rng, kind: str) -> Coat:
    """Return a coat of a kind in `COATS`."""
    white = rng.uniform(0.72, 0.97) * np.array([1, 0.98, rng.uniform(0.84, 1)], np.float32)
    black = log_uniform(rng, 0.04, 0.26) * np.array([rng.uniform(1, 1.2), 1, 1], np.float32)
    brown = rng.uniform(0.25, 0.68) * np.array([1, 0.77, rng.uniform(0.45, 0.65)], np.float32)
    grey = rng.uniform(0.25, 0.6) * random_tint(rng, 0.03)
    patch = black if rng.random() < 0.7 else brown
    colour = {"black": black, "grey": grey, "brown": brown, "white": white}.get(kind, patch)
    blobs = smooth_noise(rng, _SHAPE, 12)
    # the flanks of many animals are paler than the back
    pale = np.clip(5 * np.abs(_ACROSS) - 0.4, 0, 1) * rng.uniform(-0.15, 0.25)
    if kind == "hooded":  # a dark head and shoulders, and a stripe along the back
        hood = _ALONG - rng.uniform(0.52, 0.7)
        stripe = rng.uniform(-0.02, 0.06) - np.abs(_ACROSS)
        pale = 0.5 - 50 * (np.maximum(hood, stripe) + 0.018 * blobs)
    elif kind == "piebald":
        pale = 4 * (smooth_noise(rng, _SHAPE, rng.uniform(12, 30)) + rng.uniform(-0.5, 0.8))
    elif rng.random() < 0.08:  # a shaved or dyed spot
        spot = np.hypot(_ALONG - rng.uniform(0.15, 0.7), _ACROSS - rng.uniform(-0.08, 0.08))
        pale = 40 * (rng.uniform(0.03, 0.08) - spot + 0.01 * blobs)
        white = black if kind == "white" else _PINK * rng.uniform(0.5, 1)
    pale = np.clip(pale, 0, 1)
    tufts = smooth_noise(rng, _SHAPE, rng.uniform(1, 2), rng.uniform(2.5, 7))
    roughness = rng.uniform(0.015, 0.05) + (1 - pale) * rng.uniform(0, 0.1) * (kind != "white")
    grain = 1 + roughness * (tufts + 0.6 * blobs)
    fur = colourize(grain * (1 - pale), colour) + colourize(grain * pale, white)

    def skin(low: float, high: float) -> Array:
        pinkness = rng.uniform(0.6, 1) if kind == "white" else rng.uniform(low, high) ** 2
        return (colour + pinkness * (_PINK - colour)) * rng.uniform(0.75, 1.1)

    ears, tail = skin(0, 0.8), skin(0.1, 1)
    has_headstage = rng.random() < 0.16
    cement = (_PINK, white, black)[rng.integers(3)]
    device = log_uniform(rng, 0.05, 0.9) * random_tint(rng, 0.35)
    cable = log_uniform(rng, 0.04, 0.9) * random_tint(rng, 0.25)
    return Coat(
        fur=cv2.merge([fur, tufts * rng.uniform(0.2, 1)]),
        brightness=float(fur[16:32, 16:80].mean()),
        sheen=rng.uniform(0.1, 0.5) ** 2,
        ears=ears,
        ear_hollows=ears * rng.uniform(0.55, 1.25 if kind == "white" else 1.9),
        nose=skin(0, 1),
        eyes=np.array([0.45, 0.1, 0.12] if kind == "white" else [0.02] * 3) * rng.uniform(0.4, 1.3),
        paws=skin(0.4, 1),
        tail=np.stack((tail, tail + rng.uniform(0, 0.5) * (_PINK - tail))),
        tail_opacity=min(rng.uniform(0.05, 2), 1),
        tail_marks=tuple(rng.integers(1, 7, rng.integers(1, 4) * (rng.random() < 0.12)).tolist()),
        headstage=np.stack((cement, device)) if has_headstage else None,
        headstage_size=complex(*rng.uniform(0.025, 0.075, 2)),
        cable=cable if has_headstage and rng.random() < 0.7 else None,
        cable_width=rng.uniform(0.008, 0.03),
    )
