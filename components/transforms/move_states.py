"""Augment landmark states: vary a subject's size, proportions and position, and how it enters."""

import math
from dataclasses import dataclass, replace

import torch
from torch import Tensor

from components.ops.backend.transfer import constant
from components.ops.per_item_random import ItemRandom
from components.ops.regions import weighted_mean
from registry.contract import Batch, need
from registry.roles import TRANSFORMS

# minimum horizontal travel in the context for a subject to enter; normalized coordinates
MIN_TRAVEL = 0.1
MIN_WIDTH = 0.012  # minimum width of an ellipse that the image border truncates
# std of the noise on a landmark's x and y when most of the subject is hidden
CONFUSION = (0.016, 0.064)


@TRANSFORMS.register_module("transforms/move_states")
@dataclass(kw_only=True, eq=False)
class MoveStates:
    """Scale and shift ``scored`` states, so that a predictor cannot memorise its few clips.

    A moving subject may be shifted so far that it enters the image during the context. Its context
    landmarks are then truncated by the border and perturbed, as an encoder would detect them. The
    landmarks after the context are not truncated.

    Args:
        context: number of context states; ``train_context`` of ``pipelines/forecast``.
        scale: maximum logarithm of the scale factor; each axis varies by a further 0.6 ``scale``.
        jitter: standard deviation of the logarithm of each ellipse's size, drawn once per clip.
        enter: probability that a moving subject is shifted so that it enters from the side.

    Shapes:
        Batch with states (B, T, K, 6), seeds (B,) -> Batch. A batch without states, such as the
        frames of a preview, is returned unchanged.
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
        random = ItemRandom(seeds, 43, xy.device)
        count = xy.shape[2]
        n = self.context
        centre = weighted_mean(xy[:, :n], score[:, :n].square())
        is_inside = (score[:, :n].mean(dim=2, keepdim=True) > 0.5) & (centre[..., :1].abs() < 0.85)
        is_free = is_inside.all(dim=1, keepdim=True)
        last = centre[:, -1:]

        # a subject that is already truncated must stay at that border
        pivot = torch.where(is_free, last, torch.cat((last[..., :1].sign(), last[..., 1:]), dim=-1))
        zoom = random.uniform(-1, 1, 1, 1, 1) + 0.6 * random.uniform(-1, 1, 1, 1, 2)
        zoom = (self.scale * zoom).exp()
        build = self.jitter * random.normal(1, count, 5)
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
    """Return the moments of each Gaussian after truncating it to -1 <= x <= 1.

    The score falls to 0 once only about a quarter of the mass remains inside.

    Shapes:
        scored states (..., 6) -> (..., 6)
    """
    x, y, l11, l21, l22, score = states.unbind(dim=-1)
    depth = ((1 - x.abs()) / l11.abs().clamp(min=1e-4)).clamp(-3, 6)  # in standard deviations
    inside = (1 + torch.erf(depth / math.sqrt(2))) / 2
    pull = (-depth.square() / 2).exp() / math.sqrt(math.tau) / inside
    narrowing = (1 - pull * (pull + depth)).sqrt()
    back = x.sign() * pull
    width = torch.maximum(l11 * narrowing, l11.clamp(max=MIN_WIDTH))
    score = score * (4 * (inside - 0.02)).clamp(0, 1)
    return torch.stack((x - back * l11, y - back * l21, width, l21 * narrowing, l22, score), dim=-1)


def _confuse(random: ItemRandom, cut: Tensor, whole_score: Tensor) -> Tensor:
    """Add noise to a truncated subject's landmarks, and mark some hidden ones as detected."""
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
