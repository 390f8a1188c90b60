"""A drawn cat for the gallery, which may show no photograph."""

import math

import cv2
import numpy as np

from registry.type_aliases import Array

SIDE = 512  # at which it is drawn; its coordinates go from -1 to 1
COATS = ((200, 140, 80), (135, 132, 128), (150, 120, 90))
WALL = (185, 200, 205)
PINK, DARK, WHITE = (215, 150, 145), (35, 28, 25), (240, 235, 225)


def draw_cat(number: int, size: int, phase: float) -> Array:
    """Return a cat (size, size, 3) uint8 RGB that sways and twitches an ear, once per phase 1."""
    rng, coat = np.random.default_rng(number), np.array(COATS[number % len(COATS)], float)
    image = np.full((SIDE, SIDE, 3), WALL, np.uint8)

    def pixels(*points: tuple[float, float]) -> Array:
        return np.rint((np.array(points) + 1) * SIDE / 2).astype(np.int32)

    def ellipse(colour: Array | tuple[int, ...], x: float, y: float, a: float, b: float) -> None:
        box = pixels((x, y))[0].tolist(), (a * SIDE, b * SIDE), 0
        cv2.ellipse(image, box, np.asarray(colour).tolist(), -1, cv2.LINE_AA)

    def line(colour: Array | tuple[int, ...], width: int, *points: tuple[float, float]) -> None:
        cv2.polylines(image, [pixels(*points)], False, np.asarray(colour).tolist(), width, 16)

    ellipse(0.85 * coat, 0, 0.95, 0.55, 0.7)
    for side in (-1, 1):
        droop = 0.12 * math.sin(math.pi * phase) ** 2 * (side < 0)
        tip = np.array((side * (0.5 + droop), -0.62 + droop))
        corners = np.array(((side * 0.46, -0.08), tip, (side * 0.14, -0.3)))
        for colour, share in ((coat.tolist(), 1.0), (PINK, 0.6)):
            inner = corners.mean(axis=0) + share * (corners - corners.mean(axis=0))
            cv2.fillConvexPoly(image, pixels(*inner), colour, cv2.LINE_AA)
    ellipse(coat, 0, 0.05, 0.47, 0.4)
    for x in (-0.12, -0.04, 0.04, 0.12):
        line(0.55 * coat, 7, (1.2 * x, -0.32), (0.7 * x, -0.1))
    ellipse(0.9 * np.array(WHITE), 0, 0.38, 0.1, 0.06)
    for side in (-1, 1):
        ellipse(0.3 * coat + 0.65 * np.array(WHITE), side * 0.19, 0.03, 0.125, 0.11)
        line(0.4 * coat, 9, (side * 0.1, 0.04), (side * 0.06, 0.17))
        ellipse(WHITE, side * 0.075, 0.29, 0.11, 0.09)
        for colour, a, b in ((DARK, 0.1, 0.08), ((170, 180, 70), 0.085, 0.068), (DARK, 0.03, 0.06)):
            ellipse(colour, side * 0.19, 0.02, a, b)
        ellipse(WHITE, side * 0.19 - 0.025, -0.005, 0.012, 0.012)
        line(DARK, 3, (0, 0.24), (0, 0.3), (side * 0.08, 0.34))
        for y in (0.12, 0.2):
            line(0.55 * coat, 6, (side * 0.3, y - 0.04), (side * 0.44, y))
    cv2.fillConvexPoly(image, pixels((-0.055, 0.19), (0.055, 0.19), (0, 0.255)), PINK, cv2.LINE_AA)
    body = (image != WALL).any(axis=2).astype(np.float32)
    # Hairs point away from the nose, and the light falls off from there.
    hairs = cv2.GaussianBlur(rng.normal(0, 1, (1440, SIDE)), (0, 0), sigmaX=6, sigmaY=1.5)
    nose, flags = pixels((0, 0.2))[0].tolist(), cv2.WARP_INVERSE_MAP | cv2.INTER_LINEAR
    fur = cv2.warpPolar(hairs / hairs.std(), (SIDE, SIDE), nose, SIDE, flags)
    distance = np.hypot(*(np.mgrid[:SIDE, :SIDE].T - nose).T) / SIDE
    light = 1 + body * (0.12 * fur + 0.15 - distance)
    image[:] = (cv2.GaussianBlur(image, (0, 0), 2.5) * light[..., None]).clip(0, 255)
    for side in (-1, 1):
        for y in (0.24, 0.33, 0.42):
            line(WHITE, 1, (side * 0.12, 0.28), (side * 0.62, y))
    sway = cv2.getRotationMatrix2D((SIDE / 2, SIDE), 8 * math.sin(2 * math.pi * phase), 1)
    image = cv2.warpAffine(image, sway, (SIDE, SIDE), borderMode=cv2.BORDER_REPLICATE)
    return cv2.resize(image, (size, size), interpolation=cv2.INTER_AREA)
