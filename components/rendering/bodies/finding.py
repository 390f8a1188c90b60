"""Find one person in a picture of any size, and follow that person through a clip."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

import torch
from torch import Tensor

from components.ops.image import windows
from components.rendering.bodies.anatomy import (
    ANKLES,
    HIPS,
    KNEES,
    NECK,
    PARTS,
    SHINS,
    THIGHS,
    TRUNK,
)
from components.rendering.bodies.geometry import get_half_size, has_hips, is_shown, measure_size
from registry.contract import Landmarks, need
from registry.protocols import InstanceDetector

FILLED_SHARE = 0.74  # of a crop's side by its joints, as in training
MIN_JOINT_SCORE = 0.15  # of a joint that the crop must hold
MIN_CROP_SIDE = 16  # pixels
MAX_MISFIT = 0.12  # in sides of a crop; a person who is so far off gets another look
MAX_LOOKS = 3
SEARCHED_SHARES = (1.0, 0.45, 0.2)  # of the picture's longer side: the crops that are looked for
MIN_DETECTION_SCORE, MIN_RELATIVE_SCORE, NUM_CANDIDATES = 0.12, 0.4, 3
# The rating of a pose is the mean score of its best joints, as many as an upper body has.
NUM_RATED_JOINTS, MIN_RATING, CLEAR_RATING = 8, 0.6, 0.85
LEG_JOINTS = ((HIPS, TRUNK), (KNEES, THIGHS[0]), (ANKLES, SHINS[0]))  # each with the part above


class PersonFinder:
    """Looks at square crops of pictures (1, 3, H, W), and returns poses in the whole picture.

    The ``extra`` of such a pose has the crop's ``window`` (1, 2, 3), and the picture's
    ``half_size`` (1, 2) in pixels.

    Args:
        look: returns the poses of crops.
        detector: proposes crops. The whole picture is tried after them.
        size: side of the crops.
    """

    def __init__(
        self, look: Callable[[Tensor], Landmarks], detector: InstanceDetector | None, size: int
    ) -> None:
        self._look, self._detector, self._size = look, detector, size

    def find(self, picture: Tensor) -> Landmarks | None:
        """Return the pose of the most prominent person; None if there is nobody."""
        poses = list[Landmarks]()
        for crops in self._propose(picture):
            poses += [self._look_closely(picture, window) for window in crops]
            if any(rate(pose) >= CLEAR_RATING for pose in poses):
                break
        people = [pose for pose in poses if rate(pose) >= MIN_RATING]
        return max(people, key=_measure_prominence, default=None)

    def follow(self, picture: Tensor, last: Landmarks | None) -> Landmarks | None:
        """Return the pose near that of the frame before, or else what `find` does."""
        pose = None if last is None else self.find_near(picture, last)
        return self.find(picture) if pose is None else pose

    def find_near(self, picture: Tensor, other: Landmarks) -> Landmarks | None:
        """Return the pose near that of a neighbouring frame; None if nobody is there."""
        pose = self._look_closely(picture, _fit_window(other))
        return pose if rate(pose) >= MIN_RATING else None

    def look_at_whole(self, picture: Tensor) -> Landmarks:
        """Return whatever pose the picture gives as one crop."""
        return self._look_at(picture, _cover(picture))

    def _look_at(self, picture: Tensor, window: Tensor) -> Landmarks:
        found = self._look(windows.cut(picture, window, self._size))
        extra = {**found.extra, "window": window[None], "half_size": get_half_size(picture)[None]}
        return replace(found, xy=windows.apply(window, found.xy.to(window)), extra=extra)

    def _propose(self, picture: Tensor) -> Iterator[list[Tensor]]:
        """Yield the windows of the likeliest people, for one size after another."""
        if self._detector is not None:
            yield from self._detect(picture, self._detector)
        yield [_cover(picture)]  # the detector misses a person who is very near

    def _detect(self, picture: Tensor, detector: InstanceDetector) -> Iterator[list[Tensor]]:
        half = get_half_size(picture)
        frame = (255 * picture[0].float().movedim(0, -1)).round().byte().cpu().numpy()
        usual_side = detector.crop_sides[1] if detector.crop_sides else max(frame.shape)
        for share in SEARCHED_SHARES:
            zoom = share * max(frame.shape) / usual_side
            [found] = detector.find_instances([frame], MIN_DETECTION_SCORE, zoom)
            found = found[found.scores >= MIN_RELATIVE_SCORE * found.scores.max(initial=0)]
            centers, sides = (
                half.new_tensor(found.centers) + 0.5 - half,
                half.new_tensor(found.sides),
            )
            yield [_to_window(*crop, half) for crop in zip(centers[:NUM_CANDIDATES], sides)]

    def _look_closely(self, picture: Tensor, window: Tensor) -> Landmarks:
        """Look at a window, and again around the joints until these fill it as they should."""
        for _ in range(MAX_LOOKS):
            pose = self._look_at(picture, window)
            fitting = _fit_window(pose)
            misfit = ((fitting - window).abs().sum(dim=1) / window.diagonal()).max() / 2
            if misfit <= MAX_MISFIT or rate(pose) < MIN_RATING / 2:
                break
            window = fitting
        return pose


def rate(pose: Landmarks) -> float:
    """Return how clearly one pose is that of a person, from 0 to 1."""
    return float(need(pose, "extra.confidence")[0].topk(NUM_RATED_JOINTS).values.mean())


def _measure_prominence(pose: Landmarks) -> float:
    """Return a number that is high for a person who is clear, large and in the middle."""
    window = pose.extra["window"][0]
    size = (need(pose, "extra.mask").mean() * window.diagonal().prod()).sqrt()
    return rate(pose) ** 2 * float(size / (1 + window[:, 2].norm()))


def _fit_window(pose: Landmarks) -> Tensor:
    """Return the crop around a pose, and around as much of the legs as the picture may hold."""
    half = pose.extra["half_size"][0]
    xy, shown = pose.xy[0] * half, is_shown(pose)[0]
    is_sure = need(pose, "score")[0] >= MIN_JOINT_SCORE
    points, above = [xy[is_sure], xy[[NECK]]], xy[NECK]
    size = measure_size(xy[None], has_hips(pose))[0]
    for pair, part in LEG_JOINTS:
        if shown[pair].any():
            above = xy[pair][shown[pair]].mean(dim=0)
        else:
            above = above + size * xy.new_tensor((0, PARTS[part].length))
            points.append(above[None])
    low, high = torch.cat(points).clamp(-half, half).aminmax(dim=0)
    return _to_window((low + high) / 2, (high - low).max() / FILLED_SHARE, half)


def _cover(picture: Tensor) -> Tensor:
    half = get_half_size(picture)
    return _to_window(0 * half, 2 * half.max(), half)


def _to_window(center: Tensor, side: Tensor, half: Tensor) -> Tensor:
    """Return the window of a square, whose centre (2,) is in pixels from the picture's."""
    linear = (side.clamp_min(MIN_CROP_SIDE) / 2 / half).diag()
    return torch.cat((linear, (center / half)[:, None]), dim=1)
