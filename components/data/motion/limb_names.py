"""Tell by their looks where the tracks of two partner limbs have changed places.

One missed crossing would exchange the limbs in all later frames, and nothing links two runs of
keyframes. But a near leg looks a little different from a far one, and a stride shows how.

Legend: T keyframes, C features.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from statistics import fmean

import torch
from torch import Tensor

from components.data.motion.pair_tracking import MIN_SEPARATION

NUM_FIRST_STEPS = 3  # nearest to the labels; they show each limb before and behind the other
RIDGE_PENALTY = 0.3  # relative to the mean squared length of the features
# The agreement of a step is 1 if it looks just as those before it predict.
MAX_AGREEMENT = -0.1  # of a step that is exchanged
NUM_PROOFS, MIN_USUAL_AGREEMENT = 2, 0.35  # of the steps before it, for the looks to be believed


def find_misnamed(
    differences: Tensor, leads: Tensor, is_labelled: Tensor, runs: Sequence[range]
) -> Tensor:
    """Return the keyframes (T,) in which the two limbs must be exchanged.

    Args:
        differences: (T, C), the features of the first limb less those of the second.
        leads: (T,), how far the first is ahead; 0 where either is hidden.
        is_labelled: (T,), the keyframes that are right; at least one.
        runs: the keyframes that follow each other.
    """
    signs = torch.ones(len(leads))
    usual = sum(differences[run].sum(dim=0) for run in runs if is_labelled[run].any())
    for run in runs:
        if not is_labelled[run].any() and (differences[run] @ usual).sum() < 0:
            signs[run.start : run.stop] = -1

    products = differences @ differences.T
    products = products / products.diagonal().mean().clamp_min(torch.finfo(products.dtype).tiny)
    distances = (torch.arange(len(leads))[:, None] - is_labelled.nonzero()[:, 0]).abs().amin(dim=1)
    steps = [step for run in runs for step in _split_into_steps(leads, run)]
    known, gaps, agreements = list[int](), leads.abs(), list[float]()
    for number, step in enumerate(sorted(steps, key=lambda each: int(distances[each].min()))):
        if number >= NUM_FIRST_STEPS and gaps[step].any():
            gram = products[known][:, known] + RIDGE_PENALTY * torch.eye(len(known))
            expected = products[step][:, known] @ torch.linalg.solve(gram, (signs * gaps)[known])
            agreement = float(expected @ (signs * gaps)[step] / gaps[step].square().sum())
            # Limbs that look just alike agree by chance, and keep their tracks.
            is_proven = len(agreements) >= NUM_PROOFS and fmean(agreements) > MIN_USUAL_AGREEMENT
            if is_proven and agreement < MAX_AGREEMENT and not is_labelled[step].any():
                signs[step] *= -1
            else:
                agreements.append(agreement)
        known += step
    return signs < 0


def _split_into_steps(leads: Tensor, run: range) -> list[list[int]]:
    """Return the keyframes of a run, divided wherever the limbs meet or are hidden."""
    apart = [t for t in run if leads[t].abs() > MIN_SEPARATION]
    meetings = [
        (a + b + 1) // 2 for a, b in pairwise(apart) if b > a + 1 or leads[a] * leads[b] < 0
    ]
    return [list(range(*ends)) for ends in pairwise((run.start, *meetings, run.stop))]
