"""Find one person in a picture of any size, and follow that person through a clip."""

from collections.abc import Callable
from dataclasses import replace

import torch
from torch import Tensor

from components.ops.image import windows
from registry.contract import Landmarks, need
from registry.protocols import InstanceDetector, with_defaults
from registry.type_aliases import Array
from zoo.drawing.bodies.geometry import get_half_size, has_hips, is_shown, measure_size
from zoo.tracking.finders.pose_search import (
    FILLED_SHARE,
    MAX_LOOKS,
    MAX_MISFIT,
    MIN_PERSON_CONFIDENCE,
    MIN_POINT_SCORE,
    MIN_SIDE,
    CropBox,
    PersonSearch,
    pose_confidence,
)
from zoo.tracking.people.anatomy import (
    ANKLES,
    HIPS,
    KNEES,
    NECK,
    PARTS,
    SHINS,
    THIGHS,
    TRUNK,
)

LEG_JOINTS = ((HIPS, TRUNK), (KNEES, THIGHS[0]), (ANKLES, SHINS[0]))  # each with the part above


class PersonFinder:
    """Looks at square crops of pictures (1, 3, H, W), and returns poses in the whole picture.

    The ``extra`` of such a pose has the crop's ``window`` (1, 2, 3), and the picture's
    ``half_size`` (1, 2) in pixels.

    Args:
        look: returns the poses of crops.
        detector: proposes crops, as it does for ``zoo.predict``.
        size: side of the crops.
    """

    def __init__(
        self, look: Callable[[Tensor], Landmarks], detector: InstanceDetector | None, size: int
    ) -> None:
        self._look, self._size = look, size
        self._search = PersonSearch(detector=detector and with_defaults(detector, InstanceDetector))

    def find(self, picture: Tensor) -> Landmarks | None:
        """Return the pose of the largest person; None if there is nobody."""
        half, seen = get_half_size(picture), list[tuple[CropBox, Landmarks]]()

        def look(square: CropBox) -> Array:
            center, side = half.new_tensor(square.center) + 0.5 - half, half.new_tensor(square.side)
            seen.append((square, pose := self._look_at(picture, _to_window(center, side, half))))
            xy = (pose.xy[0] + 1) * half - 0.5
            return torch.cat((xy, need(pose, "score").mT), dim=1)[:, None].float().cpu().numpy()

        frame = (255 * picture[0].float().movedim(0, -1)).round().byte().cpu().numpy()
        for main in self._search.find(frame, look, count=1):
            first = next(pose for square, pose in seen if square is main.box)
            fitted = self._look_closely(picture, first)
            return fitted if rate(fitted) >= MIN_PERSON_CONFIDENCE else first
        return None

    def follow(self, picture: Tensor, last: Landmarks | None) -> Landmarks | None:
        """Return the pose near that of the frame before, or else what `find` does."""
        pose = None if last is None else self.find_near(picture, last)
        return self.find(picture) if pose is None else pose

    def find_near(self, picture: Tensor, other: Landmarks) -> Landmarks | None:
        """Return the pose near that of a neighbouring frame; None if nobody is there."""
        pose = self._look_closely(picture, self._look_at(picture, _fit_window(other)))
        return pose if rate(pose) >= MIN_PERSON_CONFIDENCE else None

    def look_at_whole(self, picture: Tensor) -> Landmarks:
        """Return whatever pose the picture gives as one crop."""
        half = get_half_size(picture)
        return self._look_at(picture, _to_window(0 * half, 2 * half.max(), half))

    def _look_at(self, picture: Tensor, window: Tensor) -> Landmarks:
        found = self._look(windows.cut(picture, window, self._size))
        extra = {**found.extra, "window": window[None], "half_size": get_half_size(picture)[None]}
        return replace(found, xy=windows.apply(window, found.xy.to(window)), extra=extra)

    def _look_closely(self, picture: Tensor, pose: Landmarks) -> Landmarks:
        """Look again around the joints of a pose, until these fill their crop as they should."""
        for _ in range(MAX_LOOKS - 1):
            window, fitting = pose.extra["window"][0], _fit_window(pose)
            misfit = ((fitting - window).abs().sum(dim=1) / window.diagonal()).max() / 2
            if misfit <= MAX_MISFIT or rate(pose) < MIN_PERSON_CONFIDENCE / 2:
                break
            pose = self._look_at(picture, fitting)
        return pose


def rate(pose: Landmarks) -> float:
    """Return how clearly one pose is that of a person, from 0 to 1."""
    return float(pose_confidence(need(pose, "extra.confidence")[0].detach().float().cpu().numpy()))


def _fit_window(pose: Landmarks) -> Tensor:
    """Return the crop around a pose, and around as much of the legs as the picture may hold."""
    half = pose.extra["half_size"][0]
    xy, shown = pose.xy[0] * half, is_shown(pose)[0]
    is_sure = need(pose, "score")[0] >= MIN_POINT_SCORE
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


def _to_window(center: Tensor, side: Tensor, half: Tensor) -> Tensor:
    """Return the window of a square, whose centre (2,) is in pixels from the picture's."""
    linear = (side.clamp_min(MIN_SIDE) / 2 / half).diag()
    return torch.cat((linear, (center / half)[:, None]), dim=1)
