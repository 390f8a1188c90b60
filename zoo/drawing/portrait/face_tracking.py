"""Follow a face through a clip by the optical flow to one frame, so that nothing drifts."""

from typing import NamedTuple

import cv2
import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import plane
from components.ops.image import windows
from components.ops.image.rescale import enlarge, shrink
from components.ops.warp import warp
from registry.protocols import FlowEstimator
from zoo.drawing.portrait.colours import MIN_WEIGHT, local_mean
from zoo.drawing.portrait.face_finding import (
    Face,
    eye_weights,
    face_weights,
    face_window,
    mouth_weights,
)

HEAD_SIZE = 64  # pixels of the head window in which the head's own motion is estimated
RIGID_REGION = ((0.0, -0.1), 0.3, 0.33, 0.2)  # the ellipse of that window that speech leaves still
MAX_HEAD_STEPS = 3
MAX_HEAD_ERROR = 0.03  # in half sides of the head window
# The mouth's last flow is blurred and shortened, so that errors fade.
PRIOR_SIZE = 12
PRIOR_DECAY = 0.9
CORRELATION_SIZE = 40  # pixels of the face window at which it is compared
PATTERN_SIZE = 24  # pixels of the face window with which a lost face is looked for
EXPOSURE_BLUR = 0.35  # in the face window; a finer change is one of the face, not of the light
MIN_EXPOSURE = 0.15  # relative to the reference's; a darker face is mostly noise
TURN_BLUR = 0.2  # in the face window; a finer flow is an expression, not a turn
MAX_SIDEWAYS_FLOW = 0.05  # around the mouth, as a root mean square in the face window
LOST_DISTORTION_FACTOR = 3.0  # flow can make almost any image resemble the reference


class TrackedFace(NamedTuple):
    """A face in one frame, relative to the reference frame.

    Attributes:
        motion: (2, 3), the frame's head window as a window of the reference's.
        image: (1, 3, S, S), its face window, in the reference's light.
        flow: (1, 2, S, S), from that to the reference's face window.
        explained: (1, 3, S, S), the reference's face window, moved by the flow.
        exposure: the brightness of its skin, relative to the reference's.
        is_turned: whether the head has turned too far, so that the maps show a lesser turn.
    """

    motion: Tensor
    image: Tensor
    flow: Tensor
    explained: Tensor
    exposure: float
    is_turned: bool = False


class FaceTracker:
    """Separates the motion of a head from that within its face, in frames that come in order.

    Args:
        reference: (1, 3, H, W), the frame to which all motion is relative.
        face: the face of that frame.
        flow: estimates optical flow.
        size: S, the side in pixels at which the face window is tracked.
        min_correlation: a face is lost if the moved reference correlates less with it.
        max_distortion: a turn of the head is limited to this root mean square of the flow in the
            face window, without mouth and eyes.

    Attributes:
        image: (1, 3, S, S), the reference's face window.
    """

    def __init__(
        self,
        reference: Tensor,
        face: Face,
        flow: FlowEstimator,
        size: int,
        min_correlation: float,
        max_distortion: float,
    ) -> None:
        self._face = face
        self._flow = flow
        self._min_correlation = min_correlation
        self._max_distortion = max_distortion
        self.image = windows.cut(reference, face.window, size)
        self._pixels = plane(size, size, like=reference)
        self._mouth = mouth_weights(size, reference)
        self._skin = face_weights(size, reference) * (1 - self._mouth)
        self._skin *= 1 - eye_weights(size, reference)
        self._weights = face_weights(CORRELATION_SIZE, reference)
        self._light = self._estimate_light(self.image)
        self._head_image = windows.cut(reference, face.head, HEAD_SIZE)
        self._head_pixels = plane(HEAD_SIZE, HEAD_SIZE, like=reference).flatten(0, 1)
        self._rigid = windows.ellipse(self._head_pixels, *RIGID_REGION)
        # what the last frame leaves to the next
        self._head = face.head
        self._prior = reference.new_zeros(1, 2, size, size)

    def __call__(self, frame: Tensor) -> TrackedFace | None:
        """Return the face of the next frame (1, 3, H, W), or None if it cannot be followed."""
        found = self._follow(frame, self._head)
        if not self._is_plausible(found):
            self._prior = torch.zeros_like(self._prior)
            found = self._follow(frame, self._search(frame))
            if not self._is_plausible(found):
                return None
        self._head = windows.compose(self._face.head, found.motion)
        smooth = enlarge(shrink(found.flow, PRIOR_SIZE), found.flow.shape[-2:])
        self._prior = PRIOR_DECAY * self._mouth * smooth
        return self._limit_turn(found)

    def is_grimace(self, found: TrackedFace) -> bool:
        """Return whether the mouth has moved further sideways than it does in speech."""
        sideways = found.flow[0, 0] - (found.flow[0, 0] * self._skin).sum() / self._skin.sum()
        mean_square = (sideways.square() * self._mouth).sum() / self._mouth.sum()
        return bool(mean_square.sqrt() > MAX_SIDEWAYS_FLOW)

    def _follow(self, frame: Tensor, guess: Tensor) -> TrackedFace:
        """Return the face of a frame, from a guess of its head window."""
        head = self._align_head(frame, guess)
        image = windows.cut(frame, windows.compose(head, face_window(head)), len(self._pixels))
        exposure = self._estimate_light(image) / self._light
        image = image / exposure
        # A grimace moves further than an estimator reaches, so it starts from the last frame's.
        flow = self._flow(image.clamp(0, 1), self._move(self.image, self._prior))
        flow = flow + self._move(self._prior, flow)
        motion = windows.compose(windows.invert(self._face.head), head)
        explained = self._move(self.image, flow)
        return TrackedFace(motion, image, flow, explained, float(exposure.mean()))

    def _align_head(self, frame: Tensor, head: Tensor) -> Tensor:
        brightness = (self._head_image.flatten(2) @ self._rigid).mean()
        for _ in range(MAX_HEAD_STEPS):
            image = windows.cut(frame, head, HEAD_SIZE)
            gain = brightness / (image.flatten(2) @ self._rigid).mean().clamp_min(MIN_WEIGHT)
            flow = self._flow((gain * image).clamp(0, 1), self._head_image)
            moved = self._head_pixels + flow[0].flatten(1).T
            correction = windows.fit_similarity(moved, self._head_pixels, self._rigid)
            head = windows.compose(head, correction)
            if (correction - windows.square(0, 0, 1, head)).abs().max() < MAX_HEAD_ERROR:
                break
        return head

    def _limit_turn(self, found: TrackedFace) -> TrackedFace:
        """Undo the part of a turn that a flat picture cannot show; lips and eyelids keep theirs."""
        distortion = self._measure_distortion(found.flow)
        if distortion <= self._max_distortion:
            return found
        turn = local_mean(found.flow, self._skin, TURN_BLUR)
        back = (self._max_distortion / distortion - 1) * turn
        return found._replace(
            image=self._move(found.image, back),
            flow=self._move(found.flow, back) + back,
            explained=self._move(found.explained, back),
            is_turned=True,
        )

    def _is_plausible(self, found: TrackedFace) -> bool:
        max_distortion = LOST_DISTORTION_FACTOR * self._max_distortion
        return (
            found.exposure >= MIN_EXPOSURE
            and self._correlate(found.image, found.explained) >= self._min_correlation
            and self._measure_distortion(found.flow) <= max_distortion
        )

    def _search(self, frame: Tensor) -> Tensor:
        """Return the reference's head window, shifted to where a frame is most like its face."""
        whole = windows.whole(frame)
        window = self._face.window
        side = float(windows.compose(windows.invert(whole), window)[:, 0].norm())
        size = max(round(PATTERN_SIZE / side), PATTERN_SIZE)
        view = windows.cut(frame, whole, size)
        pattern = F.adaptive_avg_pool2d(self.image, PATTERN_SIZE)
        grey, face = (each[0].mean(dim=0).float().cpu().numpy() for each in (view, pattern))
        corner = cv2.minMaxLoc(cv2.matchTemplate(grey, face, cv2.TM_CCOEFF_NORMED))[3]
        centre = windows.apply(whole, (2 * frame.new_tensor(corner) + PATTERN_SIZE) / size - 1)
        head = self._face.head.clone()
        head[:, 2] += centre - window[:, 2]
        return head

    def _move(self, maps: Tensor, flow: Tensor) -> Tensor:
        return warp(maps, self._pixels + flow.movedim(1, -1), padding="border")

    def _estimate_light(self, image: Tensor) -> Tensor:
        return local_mean(image, self._skin, EXPOSURE_BLUR) + MIN_WEIGHT

    def _measure_distortion(self, flow: Tensor) -> float:
        return float(((flow.square() * self._skin).sum() / self._skin.sum()).sqrt())

    def _correlate(self, image: Tensor, other: Tensor) -> float:
        """Correlate the slopes of the brightness, which a change of light hardly alters."""
        slopes = []
        for each in (image, other):
            grey = F.adaptive_avg_pool2d(each.mean(dim=1), CORRELATION_SIZE)[0]
            slopes.append((torch.stack(torch.gradient(grey)) * self._weights).flatten())
        return float(F.cosine_similarity(slopes[0], slopes[1], dim=0))
