"""What prediction knows of people: how messages call them, and which way is up for them."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from components.data.media.frame import Frame
from registry.type_aliases import Array
from zoo.models.model import Model
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.loop import Chain

SHOULDERS, HIPS = ("left_shoulder", "right_shoulder"), ("left_hip", "right_hip")
ARMS = (*SHOULDERS, "left_wrist", "right_wrist")  # models of four-legged animals have paws
HEADS = ("head_top", "head", "nose")
SURE_SCORE = 0.5  # of the joints at both ends of a body's axis
MIN_UPRIGHT_SHARE = 0.1  # of the poses; with fewer, a video is also tried on its side
NUM_TURNED_FRAMES = 4
MAX_TURNED_TILT = 20.0  # degrees; someone who leans far over is nearly upright after a turn too
TURNS = {1: "counterclockwise", -1: "clockwise"}  # by the quarter turns of ``np.rot90``


class Noun(NamedTuple):
    """What messages call the subjects of a model."""

    one: str
    many: str


PERSON, FACE, ANIMAL = Noun("person", "people"), Noun("face", "faces"), Noun("animal", "animals")


def noun_of(model: Model) -> Noun:
    """Return ``FACE`` if a model's detector says so, ``PERSON`` if it has arms, else ``ANIMAL``."""
    if getattr(model.instance_detector, "noun", None) == FACE.one:
        return FACE
    return PERSON if set(ARMS) <= set(model.keypoints["names"]) else ANIMAL


def find_turn(chain: Chain, found: Estimates, sample: Callable[[int], list[Frame]]) -> str | None:
    """Return the way to turn a video whose people are upright only on its side; else None.

    Args:
        chain: the stages that have predicted the video.
        found: their result.
        sample: given a number, returns up to so many frames of the video.
    """
    model, detection = chain.pose.model, chain.detection
    names, zooms = model.keypoints["names"], {chain.zoom} if len(found.scores) else set()
    if noun_of(model) is not PERSON or not set(names) & {*HEADS, *HIPS}:
        return None
    if is_upright(found, names).sum() > MIN_UPRIGHT_SHARE * len(found.scores):
        return None
    if not (frames := sample(NUM_TURNED_FRAMES)):
        return None
    if isinstance(detection, TopDown):
        # The search for a zoom is slow, and its result is wrong if it has seen no person.
        sides = detection.detector.crop_sides
        zooms.add(max(frames[0].image.shape[:2]) / sides[1] if sides else 1.0)
        detection = replace(detection, given_count=1, scenery=None)
    counts = dict.fromkeys(TURNS, 0)
    for quarters in TURNS:
        turned = [Frame(np.ascontiguousarray(np.rot90(each.image, quarters))) for each in frames]
        for zoom in zooms or {1.0}:
            trial = Chain(detection, chain.pose, zoom=zoom)
            count = 0
            for half in filter(None, (turned[0::2], turned[1::2])):
                poses = Estimates.concatenate(trial.step(half).estimates)
                count += int(is_upright(poses, names, MAX_TURNED_TILT).sum())
                if not count:  # this spares most upright videos half of the passes
                    break
            counts[quarters] = max(counts[quarters], count)
    best = max(counts, key=counts.__getitem__)
    return TURNS[best] if 2 * counts[best] >= len(frames) and counts[best] > counts[-best] else None


def is_upright(found: Estimates, names: Sequence[str], max_tilt: float = 45.0) -> Array:
    """Return which poses (M,) clearly rise within ``max_tilt`` degrees of the vertical.

    A pose rises from the hips to the shoulders; if the hips are unclear, from these to the head.
    """

    def middle(joints: Sequence[str]) -> Array:
        if not (columns := [names.index(name) for name in joints if name in names]):
            return np.full((len(found.scores), 2), np.nan)
        is_sure = found.keypoint_scores[:, columns].mean(axis=1, keepdims=True) >= SURE_SCORE
        return np.where(is_sure, found.xy[:, columns].mean(axis=1), np.nan)

    shoulders = middle(SHOULDERS)
    trunk = shoulders - middle(HIPS)
    x, y = np.where(np.isnan(trunk), middle(HEADS) - shoulders, trunk).T
    return np.asarray(np.degrees(np.arctan2(np.abs(x), -y)) < max_tilt)
