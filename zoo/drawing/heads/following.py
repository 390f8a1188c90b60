"""Follow one head through a clip."""

from collections.abc import Callable, Sequence

import torch
from torch import Tensor
from torch.nn import functional as F

from registry.contract import Landmarks
from registry.protocols import InstanceDetector
from zoo.drawing.heads import crops

MIN_ROOM = 0.2  # of its side, from a crop's middle to the frame's edge; less cuts off the face
SLACK = 0.1  # of its side; the crop stays still while the detector's differs by less


class HeadFollower:
    """Returns one head's pose in each frame (T, 3, H, W) of all its calls; None where it is gone.

    The head may reappear anywhere, as it does after a cut, but not where another was last seen.

    Args:
        detector: finds the heads.
        look: returns the poses of some pictures (3, H, W), each in a box.
        box: (left, top, width, height) in pixels, in which the head is first found. Without it,
            the head is the largest of the first frame that has any.
    """

    def __init__(
        self,
        detector: InstanceDetector,
        look: Callable[[Sequence[Tensor], Sequence[crops.Box]], list[Landmarks]],
        box: Sequence[int] | None,
    ) -> None:
        self._detector, self._look, self._box = detector, look, box
        self._head: Tensor | None = None
        self._others = torch.zeros(0, 3, dtype=torch.float64)

    @torch.no_grad()
    def __call__(self, frames: Tensor) -> list[Landmarks | None]:
        found = crops.find_heads(self._detector, frames)
        boxes = [self._follow(_select_whole(heads.double(), frames)) for heads in found]
        seen = [(frame, box) for frame, box in zip(frames, boxes) if box]
        poses = iter(self._look(*zip(*seen)) if seen else ())
        return [next(poses) if box else None for box in boxes]

    def _follow(self, heads: Tensor) -> crops.Box | None:
        """Return the crop of the next frame, which has these heads (N, 3); None if ours is gone."""
        candidates = self._rank(heads)
        self._remember(heads[~(heads[:, None] == candidates[:1]).all(dim=2).any(dim=1)])
        if not len(candidates):
            return None
        head = candidates[0]
        last = head if self._head is None else self._head
        self._head = last + F.softshrink(head - last, SLACK * float(head[2]))
        return crops.to_box(self._head)

    def _rank(self, heads: Tensor) -> Tensor:
        """Return those heads (N, 3) that may be ours, the likeliest first."""
        if self._head is None:
            return crops.select_within(heads, self._box)
        distances, order = (heads - self._head).norm(dim=1).sort()
        reach = torch.minimum(distances[:, None], self._others[:, 2])
        is_other = (torch.cdist(heads[order], self._others) < reach).any(dim=1)
        return heads[order[~is_other]]

    def _remember(self, others: Tensor) -> None:
        """Keep the last place of each other head, since a detector may miss it for a while."""
        is_seen = (torch.cdist(others, self._others) < self._others[:, 2]).any(dim=0)
        self._others = torch.cat((others, self._others[~is_seen]))


def _select_whole(heads: Tensor, frames: Tensor) -> Tensor:
    """Return those heads (N, 3) that are not leaving frames (..., H, W)."""
    room = torch.minimum(heads[:, :2], heads.new_tensor(frames.shape[:-3:-1]) - heads[:, :2])
    return heads[room.amin(dim=1) >= MIN_ROOM * heads[:, 2]]
