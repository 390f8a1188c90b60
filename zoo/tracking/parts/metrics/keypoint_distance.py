"""Distance between the keypoints a detector finds in renders and in targets (AKD, MKR)."""

import math
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from components.metrics._base import ImageScore, scale_offsets
from components.ops.backend.transfer import to_float64
from components.ops.stats.aggregate import summarize
from registry.contract import Landmarks, as_encoding
from registry.errors import ConfigError
from registry.findings import Finding, show
from registry.io.checkpoint import load, load_submodule
from registry.protocols import Bottleneck, Encoder
from registry.roles import METRICS
from zoo.tracking.evaluation.judge import Judge

NOTHING_FOUND = (
    "AKD is not scored, since {judge} finds no point in any true frame. Set "
    "evaluate.metrics.akd.judge to a model of your subject, or evaluate.metrics.akd=None."
)
MISSED_SHARE = 0.25  # of the height; or else a render would gain from hiding its worst points


@METRICS.register_module("metrics/keypoint_distance")
class KeypointDistance(ImageScore):
    """Average keypoint distance in pixels, as in the official script, and the missing rate.

    The mean absolute difference of coordinates, over the points found in both images, then over
    frames. Also reported: the Euclidean distance that the name AKD implies; the missing rate, the
    fraction of points found in the target but not in the render, mean over frames; and the number
    of frames left out because no point was found in the render or in the target. Results of
    different detectors are not comparable.

    Args:
        judge: a model of named points, as ``zoo.load`` takes it: ``named-person-v2`` for bodies, or
            ``keypointgan-faces``. The result names it. A point that it misses in the render is
            not left out, but counts as a distance of a quarter of the picture's height.
            It is ignored if ``detector`` or ``weights`` is given, as by a config that inherits it.
        detector: alternatively, the evaluation network, a bottleneck (from a plugin) that takes
            images (B, 3, H, W) in [0, 1]; a ``score`` of 0 means that a point was not found.
        encoder, bottleneck: alternatively, those of a pipeline trained here.
        weights: checkpoint of that pipeline, which finds all its points in every image.

    Raises:
        ConfigError: no detector is given, or two are, or the checkpoint does not fit.
    Source: fomm sec 4; monkeynet sec 4; lee table 1
    Differs: a target without points is left out (the official script stops there)
    """

    metric, unit = "keypoint_distance", "px"

    def __init__(
        self,
        *,
        judge: str | None = None,
        detector: Bottleneck | None = None,
        encoder: Encoder | None = None,
        bottleneck: Bottleneck | None = None,
        weights: str | None = None,
    ) -> None:
        modules = {"encoder": encoder, "bottleneck": bottleneck}
        provided = [value is not None for value in (*modules.values(), weights)]
        if detector is not None or any(provided):
            judge = None
        ways = (judge is not None, detector is not None, any(provided))
        if sum(ways) != 1 or any(provided) is not all(provided):
            raise ConfigError(
                "set either detector, or encoder, bottleneck and weights of a run, or a judge."
            )
        super().__init__()
        self._judge = judge
        given = detector if judge is None else Judge(judge)
        self.detector: Any = given or _TrainedDetector(modules, str(weights))

    @torch.no_grad()
    def compare(self, image: Tensor, target: Tensor) -> Tensor:
        """Return coordinate difference, distance and missing rate of each image (B, 3)."""
        detector = self.detector
        if isinstance(detector, nn.Module):
            detector = detector.to(image.device).eval()
        predicted, reference = detector(image.float()), detector(target.float())
        xy, true_xy = predicted.xy, reference.xy
        in_render, in_target = (
            xy.new_ones(xy.shape[:2]) if points.score is None else points.score > 0
            for points in (predicted, reference)
        )
        size = xy.new_tensor(image.shape[:-3:-1])  # width, height
        offset = scale_offsets(to_float64(xy - true_xy), to_float64(size))
        in_render, in_target = in_render.to(offset.device), in_target.to(offset.device)
        both, in_target = in_render.bool() & in_target.bool(), in_target.bool()
        values = torch.stack((offset.abs().mean(dim=-1), offset.norm(dim=-1)), dim=-1)
        counted = both if self._judge is None else in_target
        values = values.where(both[..., None], MISSED_SHARE * image.shape[-2])
        values = values.where(counted[..., None], 0.0).sum(dim=1) / counted.sum(dim=1, keepdim=True)
        missing = (in_target & ~both).sum(dim=1) / in_target.sum(dim=1).double()
        return torch.cat((values, missing[:, None]), dim=1)  # NaN: no point to compare

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        table = np.concatenate(self.scores)
        names = np.repeat(self.names, table.shape[1])
        difference, distance, missing = table.reshape(-1, 3).T
        has_target, compared = np.isfinite(missing), np.isfinite(difference)
        if not has_target.any() and self._judge is None:
            raise ValueError(
                "metrics/keypoint_distance: the detector finds no point in any true frame; "
                "evaluate on images it was trained for, or use another detector."
            )
        if not has_target.any():  # the run keeps its L1
            show(Finding("judge_finds_nothing", NOTHING_FOUND, judge=self._judge))
        row: dict[str, Any] = {"value": math.nan, "interval": [math.nan] * 2, "n": 0, "extra": {}}
        if compared.any():
            row = summarize(difference[compared], names[compared].tolist())
            row["extra"]["Euclidean"] = float(distance[compared].mean())
        row["extra"] |= {
            "missing rate": float(missing[has_target].mean()) if has_target.any() else math.nan,
            "frames without points in the render": float((missing == 1).sum()),
            "frames without points in the target": float((~has_target).sum()),
        }
        unit = self.unit if self._judge is None else f"{self.unit}, judged by {self._judge}"
        return {"metric": self.metric, "unit": unit, **row}


class _TrainedDetector(nn.Module):
    """The landmarks of a trained pipeline as a detector."""

    def __init__(self, modules: dict[str, Any], weights: str) -> None:
        super().__init__()
        state = load(weights)
        for name, module in modules.items():
            load_submodule(module, state, name, weights)
        self.encoder, self.bottleneck = modules["encoder"], modules["bottleneck"]

    def forward(self, maps: Tensor) -> Landmarks:
        return self.bottleneck(as_encoding(self.encoder(maps)).maps)
