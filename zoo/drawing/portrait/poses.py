"""The poses of a picture's face: those that a clip drives, and those of moved landmarks."""

from typing import NamedTuple

import torch
from torch import Tensor

from components.ops.grid import plane
from components.ops.image import windows
from components.ops.tps import fit
from components.ops.warp import warp
from registry.contract import Landmarks
from registry.findings import Finding, warn
from zoo.drawing.portrait.expression import ExpressionTransfer
from zoo.drawing.portrait.face_finding import Face, face_window
from zoo.drawing.portrait.face_tracking import FaceTracker, TrackedFace

REST_FACTOR = 0.7  # on the pose, in each frame whose face is lost
RETURN_FRAMES = 4  # in which the picture catches up with a face that is back
BEND_SMOOTHING = 1e-3
BEND_MARGIN = 0.15  # of the face window, in which a bend fades out
LOST = "the face is hidden, or further turned or moved than the flow can follow"
LIMITED = "the head turns or moves further than the picture's can"
GRIMACE = "the mouth is pulled far sideways"
CONSEQUENCES = {
    GRIMACE: "The picture's lips may tear there",
    LOST: "The picture returns to rest in such frames",
    LIMITED: "There its motion is limited, and the lips go on",
}


class Pose(NamedTuple):
    """A pose that is 0 at rest.

    Attributes:
        change: (2, 3), the moved head window as a window of the one at rest, minus the identity.
        flow, paint: (1, 2, S, S) and (1, 4, S, S), as ``ExpressionTransfer`` gives them.
    """

    change: Tensor
    flow: Tensor
    paint: Tensor

    def towards(self, other: Pose, share: float) -> Pose:
        """Return the pose at this share of the way to another."""
        return Pose(*(torch.lerp(start, end, share) for start, end in zip(self, other)))


class ClipDriver:
    """Turns the frames of a clip, given in order, into poses of a picture's face.

    Args:
        face: the picture's face.
        tracker: follows the clip's face.
        transfer: carries its expression over.
        max_motion: the limit of each entry of a pose's ``change``.

    Attributes:
        problems: for each key of `CONSEQUENCES`, the number of such frames. The first one warns.
    """

    def __init__(
        self, face: Face, tracker: FaceTracker, transfer: ExpressionTransfer, max_motion: float
    ) -> None:
        self._face = face
        self._tracker = tracker
        self._transfer = transfer
        self._max_motion = max_motion
        self._identity = windows.square(0, 0, 1, face.head)
        size = tracker.image.shape[-2:]
        self._rest = Pose(
            change=torch.zeros_like(self._identity),
            flow=tracker.image.new_zeros(1, 2, *size),
            paint=tracker.image.new_zeros(1, 4, *size),
        )
        self._pose = self._rest
        self._number = -1
        self._frames_behind = 0
        self.problems = dict.fromkeys(CONSEQUENCES, 0)

    def count_after(self, earlier: ClipDriver) -> None:
        """Go on counting the frames and the problems of the driver of the shot before."""
        self._number, self.problems = earlier._number, earlier.problems

    def __call__(self, frames: Tensor) -> Landmarks:
        """Return the poses of frames (T, 3, H, W); ``extra`` has what ``HeadWarper`` takes."""
        poses = [self._follow(frame) for frame in frames.split(1)]
        extra = {
            "head": self._face.head.expand(len(poses), 2, 3),
            "motion": torch.stack([windows.invert(self._identity + each.change) for each in poses]),
            "flow": torch.cat([pose.flow for pose in poses]),
            "paint": torch.cat([pose.paint for pose in poses]),
        }
        return Landmarks(xy=torch.stack([self._move_points(pose) for pose in poses]), extra=extra)

    def _follow(self, frame: Tensor) -> Pose:
        self._number += 1
        if (tracked := self._tracker(frame)) is None:
            self._report(LOST)
            self._pose = self._rest.towards(self._pose, REST_FACTOR)
            self._frames_behind = min(self._frames_behind + 1, RETURN_FRAMES)
        else:
            self._pose = self._pose.towards(self._to_pose(tracked), 1 / (1 + self._frames_behind))
            self._frames_behind = max(self._frames_behind - 1, 0)
        return self._pose

    def _to_pose(self, tracked: TrackedFace) -> Pose:
        change = tracked.motion - self._identity
        excess = float(change.abs().max()) / self._max_motion
        if excess > 1 or tracked.is_turned:
            self._report(LIMITED)
        if self._tracker.is_grimace(tracked):
            self._report(GRIMACE)
        return Pose(change / max(excess, 1), *self._transfer(tracked))

    def _move_points(self, pose: Pose) -> Tensor:
        points = self._face.points
        points = points - warp(pose.flow, points[None, None])[0, :, 0].T
        head = windows.compose(self._face.head, self._identity + pose.change)
        return windows.apply(windows.compose(head, face_window(head)), points)

    def _report(self, problem: str) -> None:
        self.problems[problem] += 1
        if self.problems[problem] == 1:
            message = (
                "in frame {frame} of the clip, and perhaps in later ones, {problem}. {effect}. "
                "Calm speech into a still camera works best."
            )
            finding = Finding(
                "difficult_pose",
                message,
                frame=self._number,
                problem=problem,
                effect=CONSEQUENCES[problem],
            )
            warn(finding, stacklevel=2)


def bend(face: Face, xy: Tensor, found_in: Tensor, size: int) -> tuple[Tensor, Tensor, Tensor]:
    """Return what ``HeadWarper`` takes to put a face's points where some poses have theirs.

    Args:
        face: the picture's face.
        xy: (T, K, 2), the points of the poses.
        found_in: (T, 2, 3), the face windows relative to which they count, so the head stays still.
        size: S, the side of the maps in pixels.
    """
    count = len(xy)
    points = torch.stack([windows.apply(windows.invert(w), each) for w, each in zip(found_in, xy)])
    grid = plane(3, 3, "corners", points).flatten(0, 1)
    rim = torch.cat((grid[:4], grid[5:])).expand(count, -1, -1)  # all but the middle stay in place
    moved = torch.cat((points, rim), dim=1)
    own = torch.cat((face.points.expand_as(points), rim), dim=1)
    pixels = plane(size, size, like=points)
    flow = fit(moved, own, smoothing=BEND_SMOOTHING).grid(size, size) - pixels
    flow = flow * windows.smoothstep((1 - pixels.abs().amax(dim=-1, keepdim=True)) / BEND_MARGIN)
    motion = windows.square(0, 0, 1, points).expand(count, -1, -1)
    return motion, flow.movedim(-1, 1), flow.new_zeros(count, 4, size, size)
