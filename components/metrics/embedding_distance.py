"""Distances between a network's embeddings of renders and of their targets (AED, FID)."""

from typing import Any, Literal, cast

import numpy as np
import torch
from torch import Tensor, nn

from components.metrics._base import ImageScore
from components.ops.backend.transfer import to_float64
from registry.conditions import only_with
from registry.contract import Encoding, as_encoding
from registry.io.checkpoint import load, load_submodule
from registry.protocols import Encoder
from registry.roles import METRICS

Moments = tuple[int, Any, Any]


@METRICS.register_module("metrics/embedding_distance")
@only_with("a checkpoint as weights", lambda a: a.weights != "own", "submodule")
class EmbeddingDistance(ImageScore):
    """Squared distance of embeddings, as in the official script, mean over frames.

    Also reported: the Euclidean distance that the name AED implies, and the Frechet distance
    between all embeddings of renders and all of targets, which is the FID if the evaluation network
    is Inception. That network must be provided, and results of different ones are not comparable.
    With few frames, a Frechet distance is biased upwards: compare only equal sample sizes.

    Args:
        encoder: the evaluation network, any encoder. The embedding is the first available of its
            features, codes and maps; maps are averaged over the image, and part codes are
            concatenated. A network trained on another range or size must convert its input itself.
        weights: checkpoint of a run whose encoder is the evaluation network, or ``own`` to keep the
            weights that ``encoder`` already has.
        submodule: name of the evaluation network in that checkpoint.

    Raises:
        ConfigError: the checkpoint does not fit.
    Source: fomm sec 4; monkeynet sec 4; lee table 1; lee sec 4.2
    """

    metric = "embedding_distance"
    unit = "squared distance"
    _tallies = (*ImageScore._tallies, "moments")

    def __init__(
        self,
        *,
        encoder: Encoder,
        weights: str,
        submodule: Literal["encoder", "appearance_encoder"] = "encoder",
    ) -> None:
        if weights != "own":
            load_submodule(cast(nn.Module, encoder), load(weights), submodule, weights)
        super().__init__()
        self.encoder = encoder.eval()
        # of the renders, and of the targets
        self.moments: tuple[Moments, ...] = ((0, 0.0, 0.0), (0, 0.0, 0.0))

    @torch.no_grad()
    def compare(self, image: Tensor, target: Tensor) -> Tensor:
        """Return the squared distance of each image (B,)."""
        encoder = self.encoder.to(image.device)
        first, second = (_pool_embedding(as_encoding(encoder(x.float()))) for x in (image, target))
        self.moments = tuple(
            (n + len(x), total + x.sum(dim=0), squares + x.T @ x)
            for (n, total, squares), x in zip(self.moments, (first, second))
        )
        return (first - second).square().sum(dim=1)

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        row = super().compute()
        row["extra"]["Euclidean"] = float(np.sqrt(np.concatenate(self.scores)).mean())
        if self.moments[0][0] > 1:
            row["extra"]["Frechet"] = frechet_distance(*self.moments)
        return row


def frechet_distance(first: Moments, second: Moments) -> float:
    """Return |m - n|^2 + tr(A + B - 2 (A B)^(1/2)) for means m, n and covariances A, B.

    Args:
        first, second: number of vectors, their sum (D,), and the sum of x x^T (D, D).
    """
    means, traces, roots = [], [], []
    for count, total, squares in (first, second):
        means.append(total / count)
        covariance = (squares - torch.outer(total, total) / count) / (count - 1)
        values, vectors = torch.linalg.eigh(covariance)
        roots.append(vectors * values.clamp(min=0).sqrt() @ vectors.T)
        traces.append(covariance.trace())
    # the trace of (A B)^(1/2) is the sum of the singular values of A^(1/2) B^(1/2)
    cross_trace = torch.linalg.svdvals(roots[0] @ roots[1]).sum()
    return float((means[0] - means[1]).square().sum() + sum(traces) - 2 * cross_trace)


def _pool_embedding(encoding: Encoding) -> Tensor:
    """Return one vector per image (B, D) in double precision."""
    value = next(v for v in (encoding.features, encoding.codes, encoding.maps) if v is not None)
    if value.ndim == 4:
        value = value.mean(dim=(2, 3))
    return to_float64(value.flatten(1))
