"""A user's datasets, whose arguments have the names of ours but a meaning of their own."""

from dataclasses import replace

import cv2
import numpy as np
from mmengine.hooks import Hook
from torch import nn

import registry
from tests.support.journey import plugin
from tests.support.journey.recordings import make_frames

NEARLY_WHITE = 240


class Discs:
    """Pairs of successive frames, of ``image_size`` pixels."""

    keypoint_names = edges = flip_pairs = ()

    def __init__(self, *, image_size):
        self.frames = make_frames(seed=0)
        self.size = (image_size, image_size) if isinstance(image_size, int) else image_size[::-1]

    def __len__(self):
        return len(self.frames)

    def keypoints(self, index):
        return None

    def sample(self, index, rng):
        source = cv2.resize(self.frames[index - 1], self.size)
        target = cv2.resize(self.frames[index], self.size)
        return {"source": source, "target": target, "name": f"discs/{index:06d}"}


class Trimmed(Discs):
    """Its ``crop`` gives the margins to remove: vertical and horizontal, or all four."""

    def __init__(self, *, image_size, crop):
        super().__init__(image_size=image_size)
        top, left = crop[:2]
        bottom, right = crop[-2:]
        self.frames = self.frames[:, top:-bottom, left:-right]


class Halved(Discs):
    """Its ``fit`` asks for the half of the frames that a model is fitted to."""

    def __init__(self, *, image_size, fit):
        super().__init__(image_size=image_size)
        self.frames = self.frames[::2] if fit else self.frames[1::2]


class Doubled(Discs):
    """Gives twice its ``image_size``, which ``Shrink`` undoes."""

    def __init__(self, *, image_size):
        super().__init__(image_size=image_size)
        self.size = [2 * side for side in self.size]


class Shrink:
    def __call__(self, batch, seeds):
        images = {name: getattr(batch, name) for name in ("source", "driving", "target")}
        halved = {name: nn.functional.avg_pool2d(image, 2) for name, image in images.items()}
        return replace(batch, **halved)


class FixedStatistics(Hook):
    """Keeps the statistics of batch normalization, so that the data do not change a model."""

    def before_train(self, runner):
        for layer in runner.model.modules():
            if getattr(layer, "track_running_stats", False):
                layer.momentum = 0.0


COMPONENTS = {
    "datasets/own/discs": Discs,
    "datasets/own/trimmed": Trimmed,
    "datasets/own/halved": Halved,
    "datasets/own/doubled": Doubled,
    "transforms/own/shrink": Shrink,
    "hooks/own/fixed_statistics": FixedStatistics,
}


def find_white(self, footage):
    """Stand in for the finder that needs a download."""
    from registry.subjects import Mask, Subjects, SubjectTrack  # 0.7.0 has no finders

    regions = [frame.min(axis=-1) > NEARLY_WHITE for frame in footage]
    boxes = np.array([cv2.boundingRect(region.astype(np.uint8)) for region in regions])
    masks = [Mask(region) for region in regions]
    return Subjects(tracks=[SubjectTrack(start=0, boxes=boxes, masks=masks)])


def get_role(name):
    return registry.ROLES[name.partition("/")[0]]


def install():
    """Register these classes and those of the journey, for the life of the process."""
    for name, cls in (plugin.COMPONENTS | COMPONENTS).items():
        get_role(name).register_module(name)(cls)
    if "detectors/features" in registry.DETECTORS:
        registry.DETECTORS.get("detectors/features").find = find_white
