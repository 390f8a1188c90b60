"""Checks of the components that find animals in whole frames, and that track them."""

import copy
import tempfile
from collections.abc import Mapping
from itertools import islice
from typing import Any

import cv2
import numpy as np
import torch
from torch import nn

from registry.build import build
from registry.contract import Landmarks
from registry.instances import Detections, Instances
from registry.testing.assertions import check_step, require
from registry.testing.network_checks import check_network
from registry.tracking import start_online, track_recording

FACE_SHAPE = (1, 7, 2)
NUM_FRAMES = 40
NUM_FINDER_FRAMES = 5
SIDE = 40.0  # of a simulated animal's crop, in pixels


def check_detector(node: Mapping[str, Any]) -> None:
    """Build a detector, and check ``find_instances``; a trainable one is checked as a network."""
    name = node["type"]
    torch.manual_seed(0)
    detector = build(node, name, "detectors")
    if not any(hasattr(detector, method) for method in ("find_instances", "start")):
        with check_step(name, "find"):
            _check_subject_finder(node)
        return
    require(isinstance(detector, nn.Module), f"{name}: a detector must be an nn.Module")
    detector.eval()
    if not hasattr(detector, "find_instances"):
        with check_step(name, "start"):
            _check_face_finder(detector)
        return
    frames = [np.full(size, 128, np.uint8) for size in ((64, 96, 3), (75, 50, 3), (64, 96, 3))]
    frames[0][10:30, 20:40], frames[0][40:56, 60:80], frames[1][20:40, 15:35] = 255, 0, 0
    original = copy.deepcopy(frames)
    with check_step(name, "find_instances"):
        for min_score, zoom in ((0.0, 1.0), (0.5, 2.0)):
            results = detector.find_instances(frames, min_score, zoom)
            require(len(results) == len(frames), "it must return one result for each frame")
            for found in results:
                _check_detections(found, min_score)
        require(all(map(np.array_equal, frames, original)), "it changes the frames in place")
    with check_step(name, "a frame alone"):
        [alone] = detector.find_instances(frames[:1], 0.0, 1.0)
        among = detector.find_instances(frames, 0.0, 1.0)[0]
        is_same = len(alone) == len(among) and np.allclose(alone.scores, among.scores, atol=1e-4)
        require(is_same, "its detections depend on the other frames, or on earlier calls")
    if any(parameter.requires_grad for parameter in detector.parameters()):
        check_network(node, "detectors")


def _check_subject_finder(node: Mapping[str, Any]) -> None:
    """Let ``readers/video``, which checks a finder's answer, read a square that moves, twice."""
    with tempfile.TemporaryDirectory() as folder:
        for t in range(NUM_FINDER_FRAMES):
            frame = np.full((48, 96, 3), 60, np.uint8)
            frame[16:32, 8 + 12 * t : 24 + 12 * t] = 230
            cv2.imwrite(f"{folder}/{t}.png", frame)
        reader = build({"type": "readers/video", "raw": folder, "finder": node}, "reader")
        first, second = ([clip.boxes for clip in reader.clips()] for _ in range(2))
    is_same = len(first) == len(second) and all(map(np.array_equal, first, second))
    require(is_same, "it gives another answer when it is asked again")


@torch.no_grad()
def _check_face_finder(finder: Any) -> None:
    image = torch.rand(1, 3, 64, 96)
    original = image.clone()
    encoder = nn.Conv2d(3, 8, kernel_size=56, stride=56)
    for face in islice(finder.start(encoder, 0.0)(image), 2):
        require(isinstance(face, Landmarks), f"a face must be Landmarks, not {type(face).__name__}")
        shape = tuple(face.xy.shape)
        require(shape == FACE_SHAPE, f"the xy of a face must be {FACE_SHAPE}, not {shape}")
        require(bool(face.xy.isfinite().all()), "the points of a face must be finite")
    require(torch.equal(image, original), "it changes the image in place")


def _check_detections(found: Any, min_score: float) -> None:
    require(isinstance(found, Detections), f"it must return Detections, not {type(found).__name__}")
    is_finite = np.isfinite(found.centers).all() and np.isfinite(found.sides).all()
    require(is_finite and (found.sides > 0).all(), "centers must be finite, and sides positive")
    in_range = ((found.scores >= min_score) & (found.scores <= 1)).all()
    require(in_range, f"scores must be from min_score={min_score} to 1")
    require(bool((np.diff(found.scores) <= 0).all()), "the highest score must come first")


def check_tracker(node: Mapping[str, Any]) -> None:
    """Build a tracker, and check each of its methods on two animals that are far apart."""
    name = node["type"]
    tracker = build(node, name, "trackers")
    instances, truth = _two_animals(node.get("num_landmarks", 4))
    original = instances.xy.copy()

    def whole(count: int | None) -> Any:
        return track_recording(tracker, instances, count).individuals

    def online(count: int | None) -> Any:
        update = start_online(tracker, count)
        return np.concatenate([update(instances[instances.frames == t]) for t in range(NUM_FRAMES)])

    for method, run in {"track": whole, "start": online}.items():
        if not hasattr(tracker, method):
            continue
        with check_step(name, method):
            for count in (None, 2):
                found = run(count)
                # After the gaps, a tracker may take an animal for a new one.
                early = (found >= 0) & (instances.frames < NUM_FRAMES // 2)
                pairs = set(zip(truth[early], found[early]))
                require(
                    len(pairs) == len(set(truth[early])) == len(set(found[early])) == 2,
                    f"with num_individuals={count}, two distant animals must keep their numbers",
                )
                require(np.array_equal(run(count), found), "it keeps state between recordings")
            require(np.array_equal(instances.xy, original), "it changes the instances in place")


def _two_animals(num_keypoints: int) -> tuple[Instances, Any]:
    """Return instances in random order, and the animal (M,) of each; late frames lack some."""
    rng = np.random.default_rng(0)
    frames = np.repeat(np.arange(NUM_FRAMES), 2)
    truth = np.concatenate([rng.permutation(2) for _ in range(NUM_FRAMES)])
    is_shown = (frames != NUM_FRAMES - 10) & ((frames != NUM_FRAMES - 5) | (truth == 0))
    frames, truth = frames[is_shown], truth[is_shown]
    centers = SIDE + np.column_stack((frames, 0 * frames)) + 10 * SIDE * truth[:, None]
    xy = centers[:, None] + rng.uniform(-SIDE / 3, SIDE / 3, (num_keypoints, 2))
    scores, sides = np.full(xy.shape[:2], 0.9), np.full(len(frames), SIDE)
    return Instances(frames, xy, scores, sides, fps=30.0), truth
