"""Find heads of any size: a small network proposes them, and pretrained features confirm them."""

from collections.abc import Sequence
from itertools import batched
from typing import Any, cast

import cv2
import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor, nn
from torch.nn import functional as F

from components.data.media.resize import fit_image, resize_by_halving, to_pixels
from components.data.motion.windows import detection_window
from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, as_encoding, need
from registry.instances import Detections
from registry.protocols import Encoder, InstanceDetector
from registry.roles import DETECTORS
from registry.type_aliases import Array

MAX_MARGIN, MAX_SIDE = 4, 4096  # so that no package asks for an image that fills the memory
MIN_PROPOSAL_SCORE = 0.3
MAX_REJECTED = 5  # proposals in a row, after which the weaker ones of a frame are not tried
# Two boxes show one head if their centres are closer than this times the larger side.
MAX_OVERLAP = 0.5
MAX_ZOOM_IN = 2.0  # a small frame is enlarged by this factor at most
CONTEXT = 2  # size of the crop in which a proposal is refined, relative to the proposal
MAX_MEASUREMENTS = 4  # the proposer errs towards its typical size
SETTLED_CHANGE = 0.04  # relative change of size below which a proposal has converged
NUM_PATCHES = 1200  # images on which the subspace is fitted
BATCH_SIZE = 32
NUM_COMMON = 4  # principal directions of the backgrounds that are removed from the subspace


@DETECTORS.register_module("detectors/heads")
class Heads(nn.Module):
    """proposer on an image pyramid -> refine each proposal in a crop -> verify it by features.

    The proposer was trained on few backgrounds, so it also gives false positives. Verification
    needs no negative examples: the pretrained features of heads lie near a subspace, and those of
    anything else do not. A head's score is the fraction of its mean feature's power in that
    subspace. With DINOv2, the score is above 0.6 for most heads, and below 0.35 for other things.

    Args:
        proposer: such as ``detectors/centernet``. It must have an ``input_side``, which is also
            its typical side, and know heads from 0.7 to 1.4 times as large.
        encoder: pretrained features, such as ``encoders/pretrained``.
        noun: what messages call a head.
        margin: the crop size, relative to the boxes on which the proposer was trained.
        max_side: a larger frame is searched at this size, in pixels. The smallest head that is
            found is 0.7 ``input_side`` wide there.
        rank: the dimension of the subspace, which :meth:`learn_boxes` fits.

    Shapes:
        Batch with driving (B, 3, H, W) -> the proposer's Outputs, for training
    Raises:
        ValueError: the proposer has no ``input_side``, or a size is out of its range.
    Source: none
    """

    any_size = True
    subspace: Tensor

    def __init__(
        self,
        *,
        proposer: InstanceDetector,
        encoder: Encoder,
        noun: str = "head",
        margin: float = 1.0,
        max_side: int = 768,
        rank: int = 16,
    ) -> None:
        super().__init__()
        if not proposer.input_side or not encoder.out_channels:
            raise ValueError("the proposer needs an input_side, and the encoder out_channels.")
        if not (0 < margin <= MAX_MARGIN and 0 < max_side <= MAX_SIDE and rank > 0):
            raise ValueError(
                f"margin must be above 0 and at most {MAX_MARGIN}, max_side from 1 to {MAX_SIDE}, "
                "and rank above 0."
            )
        self.proposer = proposer
        self.encoder = encoder
        self.fills = proposer.fills
        self.noun = noun
        self.margin = margin
        self.max_side = max_side
        self._side = round(proposer.input_side)
        self.register_buffer("subspace", torch.zeros(rank, encoder.out_channels))

    def forward(self, batch: Batch) -> Outputs:
        """Return the proposer's outputs, which the losses read."""
        return cast(nn.Module, self.proposer)(batch)

    def find_instances(
        self, frames: Sequence[NDArray[np.uint8]], min_score: float, zoom: float = 1.0
    ) -> list[Detections]:
        """Return the heads of each frame; it tries all sizes, whatever ``zoom`` says.

        See :class:`registry.protocols.InstanceDetector`.
        """
        return [self._find_in_frame(frame, min_score) for frame in frames]

    def _find_in_frame(self, frame: Array, min_score: float) -> Detections:
        heads = np.zeros((0, 4))
        rejected = np.zeros((0, 3))
        num_failures = 0
        for proposal in self._propose(frame):
            if num_failures == MAX_REJECTED:
                break
            if _overlaps(proposal, heads) or (square := self._settle(frame, proposal)) is None:
                continue
            if _overlaps(square, heads) or _repeats(square, rejected):
                continue
            feature = self._describe([_cut(frame, square, self._side)[0]])
            score = float((feature @ self.subspace.T.to(feature)).square().sum().clamp_max(1))
            if score >= min_score:
                heads = np.vstack((heads, (*square, score)))
                num_failures = 0
            else:
                rejected = np.vstack((rejected, square))
                num_failures = num_failures + 1
        found: Array = heads[np.argsort(-heads[:, 3], kind="stable")].astype(np.float32)
        return Detections(found[:, :2], np.float32(self.margin) * found[:, 2], found[:, 3])

    def _propose(self, frame: Array) -> Array:
        """Return squares (N, 3), each x, y and side in pixels, the surest first."""
        size = np.array(frame.shape[1::-1])
        scale = min(self.max_side / size.max(), MAX_ZOOM_IN)
        image = frame
        rows = list[Array]()
        while not rows or scale * size.min() >= self._side / 2:
            level_size = np.maximum(np.rint(scale * size), 1).astype(int)
            image = resize_by_halving(image, *level_size.tolist())
            [found] = self.proposer.find_instances([image], MIN_PROPOSAL_SCORE, 1.0)
            centers = (found.centers + 0.5) * size / level_size - 0.5
            rows.append(np.column_stack((centers, found.sides / scale, found.scores)))
            scale /= 2
        proposals = np.concatenate(rows)
        return proposals[np.argsort(-proposals[:, 3], kind="stable"), :3]

    def _settle(self, frame: Array, square: Array) -> Array | None:
        """Refine a proposal until its size converges; None if the proposer loses the head."""
        for _ in range(MAX_MEASUREMENTS):
            if (measured := self._measure(frame, square)) is None:
                return None
            square, ratio = measured, measured[2] / square[2]
            if abs(ratio - 1) < SETTLED_CHANGE:
                break
        return square

    def _measure(self, frame: Array, square: Array) -> Array | None:
        """Re-detect a box (3,) in a crop at the proposer's typical scale; None if that fails."""
        size = CONTEXT * self._side
        view, affine = _cut(frame, square * (1, 1, CONTEXT), size)
        views = [view, np.ascontiguousarray(view[:, ::-1])]  # two looks halve the variance
        answers = []
        for sign, found in zip((1, -1), self.proposer.find_instances(views, MIN_PROPOSAL_SCORE, 1)):
            xy = ((2 * found.centers + 1) / size - 1) * (sign, 1)
            is_near = np.abs(xy).max(axis=1) < 2 * MAX_OVERLAP / CONTEXT
            sides = found.sides * 2 / (size * affine[0, 0])
            answers += np.column_stack((to_pixels(xy, affine), sides))[is_near][:1].tolist()
        return np.mean(answers, axis=0) if answers else None

    @torch.no_grad()
    def _describe(self, crops: Sequence[Array]) -> Tensor:
        """Return the mean feature (N, C), of length 1, of the middle of crops (S, S, 3)."""
        means = [self.subspace[:0].float()]
        for batch in batched(crops, BATCH_SIZE, strict=False):
            images = torch.from_numpy(np.stack(batch)).to(self.subspace).movedim(-1, 1) / 255
            maps = at_least_float32(need(as_encoding(self.encoder(images)), "maps"))
            middle = slice(maps.shape[-1] // 4, maps.shape[-1] - maps.shape[-1] // 4)
            means.append(maps[..., middle, middle].mean(dim=(2, 3)))
        return F.normalize(torch.cat(means), dim=1)

    def learn_boxes(self, dataset: Any) -> None:
        """Fit the subspace to the heads of a dataset such as ``datasets/instance_patches``.

        What the heads share with the dataset's backgrounds, such as blur, is projected out. A
        subspace that is already fitted, as in a resumed run, stays as it is.
        """
        if self.subspace.any():
            return
        rng = np.random.default_rng(0)
        heads = []
        others = []
        for index in rng.integers(len(dataset), size=min(NUM_PATCHES, 8 * len(dataset))).tolist():
            item = dataset.sample(index, rng)
            image = item["target"]
            boxes = item["boxes"][item["boxes"][:, 2] > 0]
            squares = (boxes + np.array((1, 1, 0))) * len(image) / 2 - (0.5, 0.5, 0)
            is_whole = np.abs(boxes[:, :2]).max(axis=1) + boxes[:, 2] / 2 < 1
            heads += [_cut(image, square, self._side)[0] for square in squares[is_whole]]
            other = np.append(rng.uniform(0.2, 0.8, 2) * len(image), self._side)
            if not _overlaps(other * (1, 1, CONTEXT), squares):
                others.append(_cut(image, other, self._side)[0])
        features = self._describe(heads)
        common = self._describe(others)
        common = torch.linalg.svd(common, full_matrices=False).Vh[:NUM_COMMON]
        directions = torch.linalg.svd(features - features @ common.T @ common, False).Vh
        rank = min(len(self.subspace), len(directions))
        self.subspace[:rank] = directions[:rank]


def _cut(frame: Array, square: Array, size: int) -> tuple[Array, Array]:
    """Return a square's pixels (size, size, 3), and the map (2, 3) from the frame to [-1, 1]."""
    window = detection_window(square[:2].tolist(), float(square[2]))
    return fit_image(frame, size, "stretch", window, cv2.BORDER_REPLICATE)


def _overlaps(square: Array, others: Array) -> bool:
    """Return whether a square (3,) shows the head of one of others (N, 3 or more), or a part."""
    distances = np.abs(others[:, :2] - square[:2]).max(axis=1)
    return bool((distances < MAX_OVERLAP * np.maximum(others[:, 2], square[2])).any())


def _repeats(square: Array, others: Array) -> bool:
    """Return whether a square (3,) is nearly one of others (N, 3)."""
    return bool((np.abs(others - square).max(axis=1) < MAX_OVERLAP / 2 * square[2]).any())
