"""A forecaster of head crops, with a detector that lets it continue whole pictures."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

import torch
from torch import Tensor

from components.layers.condition import Choice
from components.ops.grid import at_least_float32
from components.ops.image.rescale import resize
from registry.contract import Outputs, need
from registry.roles import PIPELINES
from zoo.drawing.heads import crops
from zoo.drawing.heads.painting import Crop
from zoo.drawing.parts.pipelines.heads import Heads

# Maximum displacement of a landmark, in normalized coordinates of the crop. A predictor pulls an
# unfamiliar head towards those of its training, and a larger warp would distort the face.
MAX_TRAVEL = 0.1


@PIPELINES.register_module("pipelines/head_forecast")
class HeadForecast(Heads):
    """``pipelines/heads`` around a ``pipelines/forecast``.

    Like ``predict``, its ``forecast`` takes crops. ``iter_forecast`` takes whole pictures.

    Args:
        image_pipeline: trained and frozen; detects landmarks in square crops, and continues them.
        instance_detector, image_size, motion, tta_flip_pairs: as for ``pipelines/heads``.
        tracker, predict_thresholds, edges: as for ``pipelines/heads``.

    Source: lee sec 4.2
    Differs: the paper takes and draws only crops
    """

    task = "forecasting"
    card_text = replace(
        Heads.card_text,
        summary="moves the head of a photograph, as a clip shows it or by itself",
        commands=(
            "animate {} photo.jpg clip.mp4 --out moved.mp4",
            "forecast {} photo.jpg --out next.mp4",
        ),
    )

    @property
    def frames(self) -> int:
        """How many frames a forecast needs."""
        return int(self.image_pipeline.frames)

    def forecast(self, frames: Tensor, steps: int, condition: Choice = None) -> Tensor:
        """Predict the crops that follow, as the image pipeline does.

        Shapes:
            (B, T, 3, S, S) in [0, 1] -> (B, steps, 3, S, S)
        """
        return self.image_pipeline.forecast(frames, steps, condition)

    def iter_forecast(
        self, frames: Tensor, steps: int, last: Tensor, condition: Choice = None, **options: Any
    ) -> Iterator[Tensor]:
        """Yield the renders (1, 3, H, W) of `iter_predictions`, with the same arguments."""
        for outputs in self.iter_predictions(frames, steps, last, condition, **options):
            yield need(outputs, "render")

    @torch.no_grad()
    def iter_predictions(
        self,
        frames: Tensor,
        steps: int,
        last: Tensor,
        condition: Choice = None,
        where: str = "the last frame",
        box: Sequence[int] | None = None,
    ) -> Iterator[Outputs]:
        """Yield the predicted frames of one clip; ``last`` is its last frame, at any size.

        The head's crop box in ``last`` is used for all frames. ``where`` and ``box`` are as in
        ``find_subject``. While the predicted landmarks are far from those of ``last``, the previous
        output is repeated.

        Shapes:
            (1, T, 3, h, w), steps, (1, 3, H, W) -> steps of Outputs with render (1, 3, H, W),
            landmarks and the crop's ``window`` in ``extra``

        Raises:
            ValueError: there are several clips, or the last frame shows no head.
        """
        if len(last) != 1:
            raise ValueError(f"iter_forecast takes one clip, not {len(last)}. Call it for each.")
        [found] = self._find_boxes(last, where, box)
        size = self.working_size
        crop = Crop(self.image_pipeline, at_least_float32(last), found, size)
        clip = [*(resize(frame[None], last.shape[-2:]) for frame in frames[0, :-1]), last]
        seen = torch.stack([crops.cut(frame, found, size) for frame in clip], dim=1)
        window = crops.to_window(found, last)
        start = self.find_landmarks(seen[:, -1]).xy
        drawn = None
        for outputs in self.image_pipeline.iter_predictions(seen, steps, crop.image, condition):
            if drawn is None or (outputs.landmarks.xy - start).norm(dim=-1).max() <= MAX_TRAVEL:
                pose = crops.to_picture(outputs.landmarks, window)
                drawn = replace(crop.paste(outputs), landmarks=pose, extra={"window": window[None]})
            yield drawn
