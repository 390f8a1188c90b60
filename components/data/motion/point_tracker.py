"""The tracker of ``fit`` and of discovery: it follows points by patch features and optical flow.

Each point is a hidden Markov model whose states are the cells of a grid. The flow moves its
probability from one keyframe to the next, and the features weigh it there. All places stay
possible, so a paw is found again after it has passed behind another.

Legend: T keyframes, J points, G cells along a side of the grid. Coordinates are in [-1, 1].
"""

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property, lru_cache
from itertools import pairwise, starmap
from typing import NamedTuple

import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.media.resize import fit_image
from components.data.motion.cuts import is_cut
from components.data.motion.optical_flow import dis_flow
from components.ops.grid import axis, plane
from components.ops.stats.calibration import TOLERANCE, mass_around
from components.ops.stats.patch_readout import apply_readout, fit_readout
from components.ops.warp import warp
from registry.type_aliases import Array

GRID_SIZE = 48
FLOW_SIZE = 256  # pixels
HEATMAP_DEVIATION = 0.06
RIDGE_PENALTY = 1.0
MATCH_LOGIT = 7.0  # of a place that looks just like the labelled one, against one that does not
LABEL_DEVIATION = 0.02
FLOW_DEVIATION = 0.03  # of the flow's usual error
JUMP_DEVIATION = 0.15  # of its error where it has lost a fast or thin limb
JUMP_PROBABILITY = 0.1
MIN_PROBABILITY = 1e-7  # of any cell
PEAK_DEVIATION = 0.05  # over which a peak is averaged
PENALTY_PER_FRAME = 0.2  # of the readout that is fitted to all keyframes
MASK_DEVIATION = 0.03  # by which a point may lie beside the mask
MASK_LEVEL = 0.7  # of the blurred mask, from which a cell counts fully, as on a thin leg
BACKGROUND_LOGIT = 3.0  # against a cell beside the mask
MIN_MASK_SHARE = 0.4  # of a cell; a shin may fill less than half of one
MIN_LOGIT = 2 * math.log(MIN_PROBABILITY)
EPSILON = 1e-6


class FoundPoints(NamedTuple):
    """Points (T, J, 2), the probability (T, J) around them, and how usual they look, up to 1."""

    xy: Tensor
    mass: Tensor
    likeness: Tensor

    @property
    def confidence(self) -> Tensor:
        """(T, J), from 0 to 1."""
        return self.mass * self.likeness


class Transition(NamedTuple):
    """Where each cell (G, G, 2) of a keyframe is in the next one, and the reverse."""

    forward: Tensor
    backward: Tensor


def estimate_transition(images: Sequence[Array]) -> Transition:
    """Chain the optical flow of all frames (H, W, 3) uint8 from one keyframe to the next."""
    return Transition(
        *(_chain_flow(starmap(dis_flow, pairwise(x))) for x in (images, images[::-1]))
    )


def link_frames(images: Sequence[Array]) -> Transition | None:
    """Return the transition over consecutive frames (H, W, 3) of any size; None across a cut."""
    if any(is_cut(*pair) for pair in pairwise(images)):
        return None
    return estimate_transition([fit_image(image, FLOW_SIZE)[0] for image in images])


def link_spans(read: Callable[[int], Array], spans: Sequence[range]) -> Iterator[Transition | None]:
    """Yield what `link_frames` gives for ascending spans of frames, which may overlap.

    Args:
        read: returns the frame of a number.
        spans: of such numbers. The flow between two frames is estimated only once.
    """
    remember = lru_cache(4 * max(map(len, spans), default=0))  # two spans, in both directions
    read = remember(read)

    @remember
    def estimate_flow(*numbers: int) -> Array:
        return dis_flow(*(fit_image(read(number), FLOW_SIZE)[0] for number in numbers))

    for span in spans:
        if any(starmap(is_cut, pairwise(map(read, span)))):
            yield None
        else:
            directions = (starmap(estimate_flow, pairwise(each)) for each in (span, span[::-1]))
            yield Transition(*map(_chain_flow, directions))


def mask_to_grid(mask: Array) -> Tensor:
    """Return the cells (G, G) bool that belong to a mask (H, W) from 0 to 1."""
    return F.adaptive_avg_pool2d(torch.from_numpy(mask)[None], GRID_SIZE)[0] > MIN_MASK_SHARE


class PointTracker:
    """Follows points through fixed keyframes, and keeps them on the subject's masks.

    Args:
        features: (T, C, h, w) on the CPU, less their mean.
        transitions: T - 1; None between keyframes that do not follow each other. Only its looks
            then say where a point is.
        masks: (T, G, G) bool. By default, and where one is empty, all places are equally likely.

    Attributes:
        on_mask: (T, G, G), from 0 to 1.
        mask_logits: (T, G, G), which lower the places beside the masks.

    Source: none. Related: the forward-backward algorithm (Rabiner, 1989)
    """

    def __init__(
        self,
        features: Tensor,
        transitions: Sequence[Transition | None],
        masks: Tensor | None = None,
    ) -> None:
        self.features, self.transitions = features, transitions
        if masks is None:
            masks = torch.zeros(len(features), GRID_SIZE, GRID_SIZE, dtype=torch.bool)
        self.on_mask = (blur(masks.float(), MASK_DEVIATION) / MASK_LEVEL).clamp(max=1)
        self.on_mask[~masks.flatten(1).any(dim=1)] = 1
        self.mask_logits = BACKGROUND_LOGIT * (self.on_mask - 1)

    @cached_property
    def looks(self) -> Tensor:
        """The features of length 1, less their mean on the masks."""
        unit = F.normalize(self.features, dim=1)
        weights = F.adaptive_avg_pool2d(self.on_mask, (unit.shape[2], unit.shape[3]))
        return unit.sub_(torch.einsum("tyx,tcyx->c", weights, unit)[:, None, None] / weights.sum())

    def list_linked(self) -> list[range]:
        """Return the runs of keyframes that follow each other."""
        starts = [t + 1 for t, transition in enumerate(self.transitions) if transition is None]
        return [range(*ends) for ends in pairwise((0, *starts, len(self.features)))]

    def match_labels(self, labels: Tensor) -> Tensor:
        """Return heatmaps (T, J, G, G) of what looks like labels (T, J, 2); 1 at their best."""
        frames = labels.isfinite().flatten(1).any(dim=1)
        readout = fit_readout(
            self.features[frames], labels[frames], HEATMAP_DEVIATION, RIDGE_PENALTY
        )
        matches = apply_readout(self.features, readout, GRID_SIZE)
        return matches.div_(matches[frames].amax(dim=(0, 2, 3), keepdim=True).clamp(min=EPSILON))

    def match_tracks(self, xy: Tensor) -> Tensor:
        """Return heatmaps (T, J, G, G) that are learned from all keyframes; 1 at a usual peak.

        The tracks are (T, J, 2), or (T, J, N, 2) for N points that share each heatmap.
        """
        readout = fit_readout(self.features, xy, HEATMAP_DEVIATION, PENALTY_PER_FRAME * len(xy))
        matches = apply_readout(self.features, readout, GRID_SIZE)
        usual_peaks = matches.amax(dim=(2, 3)).median(dim=0).values
        return matches.div_(usual_peaks.clamp(min=EPSILON)[:, None, None])

    def infer(self, logits: Tensor, labels: Tensor) -> Tensor:
        """Return the probabilities (T, J, G, G) given such logits, which are overwritten."""
        is_given = labels.isfinite().all(dim=-1)
        logits += self.mask_logits[:, None]
        logits[is_given] = -0.5 * (cell_distances(labels[is_given]) / LABEL_DEVIATION) ** 2
        return forward_backward(logits.clamp_(MIN_LOGIT, -MIN_LOGIT).exp_(), self.transitions)

    def follow(self, labels: Tensor) -> FoundPoints:
        """Return the tracks of points by their looks at their labels (T, J, 2), mostly NaN."""
        matches = self.match_labels(labels)
        return read_tracks(self.infer(MATCH_LOGIT * (matches - 1), labels), matches)


def read_tracks(prob: Tensor, matches: Tensor) -> FoundPoints:
    """Return the peaks of probabilities (T, J, G, G), and how well heatmaps support them."""
    xy = find_peaks(prob)
    return FoundPoints(xy, mass_around(prob, xy), (prob * matches).sum(dim=(2, 3)).clamp(0, 1))


def _chain_flow(flows: Iterable[Array]) -> Tensor:
    grid = plane(GRID_SIZE, GRID_SIZE)[None]
    for array in flows:
        flow = torch.from_numpy(array).movedim(-1, 0)
        grid = grid + warp(flow[None], grid, padding="border").movedim(1, -1)
    return grid[0]


def forward_backward(likelihood: Tensor, transitions: Sequence[Transition | None]) -> Tensor:
    """Return the probabilities (T, J, G, G) given the positive likelihoods of all keyframes."""
    posterior = likelihood.clone()
    for t, transition in enumerate(transitions):
        if transition is not None:
            expected = _move(posterior[t], transition.backward)
            posterior[t + 1] = _normalize(expected * likelihood[t + 1])
    posterior[-1] = _normalize(posterior[-1])
    from_later = torch.ones(())
    for t, transition in reversed(list(enumerate(transitions))):
        if transition is None:
            from_later = torch.ones(())
        else:
            from_later = _move(_normalize(from_later * likelihood[t + 1]), transition.forward)
        posterior[t] = _normalize(posterior[t] * from_later)
    return posterior


def _move(prob: Tensor, grid: Tensor) -> Tensor:
    """Return probabilities (J, G, G) in the keyframe whose cells come from ``grid``."""
    moved = warp(prob[None], grid[None], padding="border")[0]
    followed = blur(moved, FLOW_DEVIATION)
    # The crop follows the body, so a limb that the flow has lost is often near its old place.
    jumped = blur((prob + moved) / 2, JUMP_DEVIATION)
    return torch.lerp(followed, jumped, JUMP_PROBABILITY) + MIN_PROBABILITY


def find_peaks(prob: Tensor) -> Tensor:
    """Return the mean (T, J, 2) of each map around its highest peak."""
    cells = plane(GRID_SIZE, GRID_SIZE).reshape(-1, 2)
    peaks = cells[blur(prob, PEAK_DEVIATION).flatten(2).argmax(dim=-1)]
    return _normalize(prob * (cell_distances(peaks) < TOLERANCE)).flatten(2) @ cells


def cell_distances(xy: Tensor) -> Tensor:
    """Return the distance (..., G, G) of each cell from points (..., 2)."""
    squares = (axis(GRID_SIZE) - xy[..., None]).square()
    return (squares[..., 0, None, :] + squares[..., 1, :, None]).sqrt()


def blur(maps: Tensor, deviation: float) -> Tensor:
    """Convolve maps (..., G, G) with a Gaussian whose weights sum to 1."""
    centres = axis(GRID_SIZE)
    kernel = torch.exp(-0.5 * ((centres[:, None] - centres) / deviation) ** 2)
    kernel[kernel < MIN_PROBABILITY] = 0  # subnormal products would be slow
    kernel /= kernel.sum(dim=1).max()
    return kernel @ maps @ kernel


def _normalize(maps: Tensor) -> Tensor:
    return maps / maps.sum(dim=(-2, -1), keepdim=True)
