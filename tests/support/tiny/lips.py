"""A model of heads with the 68 points of iBUG, whose networks are stand-ins, and its pictures."""

import json
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch

import zoo
from registry import build
from registry.contract import Landmarks
from registry.instances import Detections
from tests.support.paths import ROOT
from tests.support.tiny.component_arguments import HEADS
from tests.support.tiny.warping import warping_node, write_run

SIDE = 60  # pixels of a head, and of its crop


def _ring(x: float, y: float, width: float, height: float, count: int) -> np.ndarray:
    """Points from the left corner of an ellipse along its upper edge, and back."""
    angles = np.linspace(0, 2 * np.pi, count, endpoint=False)
    return np.column_stack((x - width * np.cos(angles), y - height * np.sin(angles)))


POINTS = np.vstack(  # in [-1, 1] of the crop; the lips are closed
    (
        _ring(0, 0, 0.8, -0.9, 32)[:17],
        np.linspace((-0.6, -0.5), (-0.15, -0.5), 5),
        np.linspace((0.15, -0.5), (0.6, -0.5), 5),
        np.linspace((0, -0.35), (0, 0), 4),
        np.linspace((-0.2, 0.12), (0.2, 0.12), 5),
        _ring(-0.35, -0.3, 0.15, 0.06, 6),
        _ring(0.35, -0.3, 0.15, 0.06, 6),
        _ring(0, 0.45, 0.35, 0.14, 12),
        _ring(0, 0.45, 0.26, 0.005, 8),
    )
)


def draw_scene(*centres: tuple[int, int]) -> np.ndarray:
    """Return a dark picture (360, 480, 3) of noise, with blue heads that have red lips."""
    image = np.random.default_rng(0).integers(0, 60, (360, 480, 3), np.uint8)
    for x, y in centres:
        image[y - SIDE // 2 : y + SIDE // 2, x - SIDE // 2 : x + SIDE // 2, 2] = 255
        lips = np.rint(POINTS[48:60] * SIDE / 2 + (x, y) - 0.5).astype(np.int32)
        cv2.fillPoly(image, [lips], (255, 0, 0))
    return image


def load_lips_model(folder: Path) -> Any:
    """Write a run, and load it with the names and groups of keypointgan-faces."""
    motion = dict(type="motions/landmark_spline", openings=[list(range(60, 68))])
    image_pipeline = warping_node() | {"working_size": 32}
    node = dict(type="pipelines/heads", image_pipeline=image_pipeline, motion=motion, **HEADS)
    torch.manual_seed(0)
    model = zoo.load(str(write_run(folder, node, build(node, "model"))))
    config = json.loads((ROOT / "zoo/bundled/keypointgan-faces/config.json").read_bytes())
    model.keypoints.update(config["keypoints"])
    model.instance_detector.find_instances = _find_heads
    xy = torch.from_numpy(POINTS).float()
    model.image_pipeline.find_landmarks = lambda crops: Landmarks(xy=xy.repeat(len(crops), 1, 1))
    return model


def _find_heads(frames: Any, min_score: float, zoom: float) -> list[Detections]:
    found = []
    for frame in frames:
        boxes = cv2.connectedComponentsWithStats(np.uint8(frame[..., 2] > 200))[2][1:]
        centres = boxes[:, :2] + (boxes[:, 2:4] - 1) / 2
        found.append(Detections(centres, 1.0 * boxes[:, 2], np.ones(len(boxes))))
    return found
