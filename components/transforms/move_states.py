"""Vary the size, build and place of a subject's landmarks, and let it enter from the side."""

import math
from dataclasses import dataclass, replace

import torch
from torch import Tensor

from components.ops.backend.transfer import constant
from components.ops.per_item_random import ItemRandom
from components.ops.regions import weighted_mean
from registry.contract import Batch, need
from registry.roles import TRANSFORMS

MIN_TRAVEL = 0.1  # sideways during the context, for a subject that may enter; the image is 2 wide
MIN_WIDTH = 0.012  # of an ellipse that a side cuts
CONFUSION = (0.016, 0.064)  # deviation of x and y of a landmark when most of the subject is hidden


@TRANSFORMS.register_module("transforms/move_states")
@dataclass(kw_only=True, eq=False)
class MoveStates:
    """Scale and shift ``scored`` states, so that a predictor cannot learn its few clips by heart.

    A subject that travels may be shifted so far that it enters during the context. Its landmarks
    there are cut by the side and disturbed, as an encoder would find them; later ones stay whole.

    Args:
        context: states that the predictor sees; ``train_context`` of ``pipelines/forecast``.
        scale: largest logarithm of the change of size; each axis changes by 0.6 of it more.
        jitter: deviation of the logarithm of each ellipse's size, the same throughout a clip.
        enter: probability that a travelling subject is made to enter.

    Shapes:
        Batch with states (B, T, K, 6), seeds (B,) -> Batch. One without states, such as the frames
        of a preview, stays as it is.
    Source: none
    """

    context: int = 10
    scale: float = 0.2
    jitter: float = 0.1
    enter: float = 0.5

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        if batch.states is None or batch.states.shape[-1] != 6:
            return batch
        xy, factor, score = need(batch, "states").split((2, 3, 1), dim=-1)
        random, count, n = ItemRandom(seeds, 43, xy.device), xy.shape[2], self.context
        centre = weighted_mean(xy[:, :n], score[:, :n].square())
        is_inside = (score[:, :n].mean(dim=2, keepdim=True) > 0.5) & (centre[..., :1].abs() < 0.85)
        is_free, last = is_inside.all(dim=1, keepdim=True), centre[:, -1:]

        # a subject that its own frame cuts must stay at that side
        pivot = torch.where(is_free, last, torch.cat((last[..., :1].sign(), last[..., 1:]), dim=-1))
        zoom = random.uniform(-1, 1, 1, 1, 1) + 0.6 * random.uniform(-1, 1, 1, 1, 2)
        zoom, build = (self.scale * zoom).exp(), self.jitter * random.normal(1, count, 5)
        xy = (xy - pivot) * zoom + pivot + 0.05 * build[..., :2] * is_free
        factor = factor * torch.cat((zoom, zoom[..., 1:]), dim=-1) * build[..., 2:].exp()

        x = (centre[..., :1] - pivot[..., :1]) * zoom[..., :1] + pivot[..., :1]
        travel = x[:, -1:] - x[:, :1]
        enters = (travel.abs() > MIN_TRAVEL) & (random.uniform(0, 1, 1, 1, 1) < self.enter)
        at_side = x[:, :1] + travel * random.uniform(0.15, 1.1, 1, 1, 1)
        anywhere = random.uniform(-0.7, 0.7, 1, 1, 1) - x[:, -1:]
        shift = torch.where(enters, -travel.sign() - at_side, anywhere) * is_free
        states = torch.cat((xy[..., :1] + shift, xy[..., 1:], factor, score), dim=-1)
        seen = _confuse(random, cut_at_sides(states[:, :n]), score[:, :n])
        seen = torch.where(is_free, seen, states[:, :n])
        return replace(batch, states=torch.cat((seen, states[:, n:]), dim=1))


def cut_at_sides(states: Tensor) -> Tensor:
    """Return the moments of the part of each Gaussian that is between x = -1 and 1.

    The score falls to 0 with the last quarter of that part.

    Shapes:
        scored states (..., 6) -> (..., 6)
    """
    x, y, l11, l21, l22, score = states.unbind(dim=-1)
    depth = ((1 - x.abs()) / l11.abs().clamp(min=1e-4)).clamp(-3, 6)  # in standard deviations
    inside = (1 + torch.erf(depth / math.sqrt(2))) / 2
    pull = (-depth.square() / 2).exp() / math.sqrt(math.tau) / inside
    narrowing, back = (1 - pull * (pull + depth)).sqrt(), x.sign() * pull
    width = torch.maximum(l11 * narrowing, l11.clamp(max=MIN_WIDTH))
    score = score * (4 * (inside - 0.02)).clamp(0, 1)
    return torch.stack((x - back * l11, y - back * l21, width, l21 * narrowing, l22, score), dim=-1)


def _confuse(random: ItemRandom, cut: Tensor, whole_score: Tensor) -> Tensor:
    """Move the landmarks of a half hidden subject at random, and let some hidden ones be found."""
    xy, factor, score = cut.split((2, 3, 1), dim=-1)
    length, count = xy.shape[1:3]
    hidden = 1 - score.sum(dim=2, keepdim=True) / (whole_score.sum(dim=2, keepdim=True) + 1e-6)
    hidden = torch.where((hidden > 1e-3) & (hidden < 0.97), hidden, 0)
    is_found = (random.uniform(0, 1, 1, count, 1) < random.uniform(0, 0.8, 1, 1, 1)) & (hidden > 0)
    score = torch.where(
        is_found, whole_score * random.uniform(0, 1, length, count, 1).sqrt(), score
    )
    noise = random.normal(1, count, 2) + 0.5 * random.normal(length, count, 2)
    x, y = (xy + noise * hidden.sqrt() * constant(CONFUSION, xy) * (1 + is_found)).split(1, dim=-1)
    return torch.cat((x.clamp(MIN_WIDTH - 1, 1 - MIN_WIDTH), y, factor, score), dim=-1)
