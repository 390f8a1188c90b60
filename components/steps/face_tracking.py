"""Follow a face through a clip by the optical flow to one frame, so that nothing drifts."""

from __future__ import annotations

from typing import NamedTuple

import cv2
import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import plane
from components.ops.image import windows
from components.ops.image.rescale import enlarge, shrink
from components.ops.warp import warp
from components.steps.face_finding import Face, face_weights, face_window
from registry.protocols import FlowEstimator

HEAD_SIZE = 64  # pixels of the head window in which the head's own motion is estimated
PRIOR_SIZE, PRIOR_DECAY = 12, 0.9  # the mouth's last flow is blurred and shortened, so errors fade
CORRELATION_SIZE = 40  # pixels of the face window at which it is compared
PATTERN_SIZE = 24  # pixels of the face window with which a lost face is looked for


class TrackedFace(NamedTuple):
    """A face in one frame, relative to the reference frame.

    Attributes:
        motion: (2, 3), the frame's head window as a window of the reference's.
        image: (1, 3, S, S), its face window.
        flow: (1, 2, S, S), from that to the reference's face window.
        explained: (1, 3, S, S), the reference's face window, moved by the flow.
        correlation: of ``image`` and ``explained`` on the face, from -1 to 1.
    """

    motion: Tensor
    image: Tensor
    flow: Tensor
    explained: Tensor
    correlation: float


class FaceTracker:
    """Separates the motion of a head from that within its face, in frames that come in order.

    Args:
        reference: (1, 3, H, W), the frame to which all motion is relative.
        face: that of the reference.
        flow: estimates optical flow.
        size: S, the side in pixels at which the face window is tracked.
        min_correlation: below it, the face counts as lost.
        max_distortion: so it does above this root mean square of its flow, without the mouth's.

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
        self._flow, self._window, self._min_correlation = flow, face.window, min_correlation
        self._max_distortion = max_distortion
        self._first = self._head = face.head
        self._head_image = windows.cut(reference, face.head, HEAD_SIZE)
        self.image = windows.cut(reference, face.window, size)
        self._prior = reference.new_zeros(1, 2, size, size)
        self._head_pixels = plane(HEAD_SIZE, HEAD_SIZE, like=reference).flatten(0, 1)
        self._rigid = windows.ellipse(self._head_pixels, (0.0, -0.1), 0.3, 0.33, 0.2)
        self._pixels = plane(size, size, like=reference)
        self._mouth = windows.ellipse(self._pixels, (0.0, 0.3), 0.35, 0.25, 0.6)
        self._weights = face_weights(CORRELATION_SIZE, reference)

    def __call__(self, frame: Tensor) -> TrackedFace | None:
        """Return the face of the next frame (1, 3, H, W), or None if it cannot be followed."""
        head, found = self._follow(frame, self._head)
        if not self._is_plausible(found):
            self._prior = torch.zeros_like(self._prior)
            head, found = self._follow(frame, self._search(frame))
            if not self._is_plausible(found):
                return None
        self._head = head
        smooth = enlarge(shrink(found.flow, PRIOR_SIZE), found.flow.shape[-2:])
        self._prior = PRIOR_DECAY * self._mouth * smooth
        return found

    def _is_plausible(self, found: TrackedFace) -> bool:
        """Flow can make almost any image resemble the reference, so its own size counts too."""
        weights = self._weights * (1 - shrink(self._mouth[None, None], CORRELATION_SIZE)[0, 0])
        squares = shrink(found.flow, CORRELATION_SIZE)[0].square().sum(dim=0)
        distortion = float((squares * weights).sum() / weights.sum()) ** 0.5
        return found.correlation >= self._min_correlation and distortion <= self._max_distortion

    def _search(self, frame: Tensor) -> Tensor:
        """Return the reference's head window, shifted to where a frame is most like its face."""
        whole = windows.whole(frame)
        side = float(windows.compose(windows.invert(whole), self._window)[:, 0].norm())
        size = max(round(PATTERN_SIZE / side), PATTERN_SIZE)
        view = windows.cut(frame, whole, size)
        pattern = F.adaptive_avg_pool2d(self.image, PATTERN_SIZE)
        grey, face = (each[0].mean(dim=0).float().cpu().numpy() for each in (view, pattern))
        corner = cv2.minMaxLoc(cv2.matchTemplate(grey, face, cv2.TM_CCOEFF_NORMED))[3]
        centre = windows.apply(whole, (2 * frame.new_tensor(corner) + PATTERN_SIZE) / size - 1)
        head = self._first.clone()
        head[:, 2] += centre - self._window[:, 2]
        return head

    def _follow(self, frame: Tensor, head: Tensor) -> tuple[Tensor, TrackedFace]:
        """Return the head window and the face of a frame, from a guess of that window."""
        for _ in range(3):
            flow = self._flow(windows.cut(frame, head, HEAD_SIZE), self._head_image)
            moved = self._head_pixels + flow[0].flatten(1).T
            correction = windows.fit_similarity(moved, self._head_pixels, self._rigid)
            head = windows.compose(head, correction)
            if (correction - windows.square(0, 0, 1, head)).abs().max() < 0.03:
                break
        image = windows.cut(frame, windows.compose(head, face_window(head)), len(self._pixels))
        # A grimace moves further than an estimator reaches, so it starts from the last frame's.
        guess = warp(self.image, self._pixels + self._prior.movedim(1, -1), padding="border")
        flow = self._flow(image, guess)
        flow = flow + warp(self._prior, self._pixels + flow.movedim(1, -1), padding="border")
        explained = warp(self.image, self._pixels + flow.movedim(1, -1), padding="border")
        motion = windows.compose(windows.invert(self._first), head)
        return head, TrackedFace(motion, image, flow, explained, self._correlate(image, explained))

    def _correlate(self, image: Tensor, other: Tensor) -> float:
        """Correlate the slopes of the brightness, which a change of light hardly alters."""
        slopes = []
        for each in (image, other):
            grey = F.adaptive_avg_pool2d(each.mean(dim=1), CORRELATION_SIZE)[0]
            slopes.append((torch.stack(torch.gradient(grey)) * self._weights).flatten())
        return float(F.cosine_similarity(slopes[0], slopes[1], dim=0))
