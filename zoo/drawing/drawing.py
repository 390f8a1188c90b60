"""Convert pictures to a loaded model's input, and choose the size at which it renders.

This file alone chooses the kind of `Canvas`, so the commands can use every model alike.
"""

import copy
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import cv2
import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from components.data.media.recording import Recording
from components.data.media.resize import Crop, check_crop, fit_image
from components.data.media.transparency import Colour
from components.rendering.animation import as_renders
from components.rendering.methods import finds_subject
from registry.contract import Landmarks, Outputs
from registry.errors import ConfigError
from registry.framing import WHITE
from registry.protocols import Forecasts
from registry.signatures import find_method
from registry.type_aliases import PathLike
from zoo.drawing.canvas import Canvas, SquareCanvas
from zoo.drawing.clip_files import read_opacity
from zoo.drawing.display_aspect import Image, resize
from zoo.drawing.parts.pipelines.head_forecast import HeadForecast
from zoo.drawing.parts.pipelines.heads import Heads
from zoo.models.load import as_model
from zoo.models.model import Model
from zoo.models.preprocess import Preprocess
from zoo.models.suitability import warn_if_stretched, warn_if_transparent, warn_if_unusual
from zoo.tracking.inference.crops.cropping import Cropping, has_learned_crops

MAX_CONTEXT_SIDE = 960  # pixels of the frames before a forecast, which are all in memory


def load_for_drawing(model: Model | PathLike, device: str | None) -> tuple[Model, str]:
    """Return a model in evaluation mode, and its name; the caller's own is never changed."""
    model, name = as_model(model, device)
    is_training = any(part.training for part in model.modules())
    return copy.deepcopy(model).eval() if is_training else model, name


def with_own_detector(model: Model) -> Model:
    """Return a model that draws into whole pictures, if this one has a detector but draws crops.

    Any other model is returned as it is.
    """
    size = model.preprocess and model.preprocess.image_size
    draws_crops = as_renders(model) is not None and not finds_subject(model)
    if not draws_crops or model.instance_detector is None or not isinstance(size, int):
        return model
    wrapper = HeadForecast if isinstance(model, Forecasts) else Heads
    pipeline = wrapper(
        image_pipeline=cast(Any, model), instance_detector=model.instance_detector, image_size=size
    )
    return Model.from_pipeline(
        pipeline.eval(), entry=model.entry, keypoints=model.keypoints, preprocess=model.preprocess
    )


class Drawing:
    """Converts pictures to a loaded model's input, and chooses the size at which it renders.

    Args:
        model: from ``zoo.load``, with a ``preprocess``.
        ref: its name, for messages.
        box: (left, top, width, height) in pixels: the part of each picture to work on. For a model
            with ``draws_locally``, it only chooses the subject.

    Raises:
        ConfigError, ValueError: the model takes no box, or the box is malformed.
    """

    def __init__(self, model: Any, ref: str | Path, box: Sequence[int] | None = None) -> None:
        self._model = model
        self._ref = ref
        self._any_size = getattr(model, "working_size", None) is not None
        self.preprocess: Preprocess = model.preprocess
        self._choice: dict[str, Crop] = {}
        if box is not None and model.draws_locally:
            self._choice = {"box": to_crop(box, "--box")}
        elif box is not None:
            # For a model trained on crops, the box replaces the finder's.
            if not has_learned_crops(model):
                self.require_own_size("--box")
            self.preprocess = replace(self.preprocess, crop=to_crop(box, "--box"), frame_size=None)

    @property
    def background(self) -> Colour | None:
        """The colour behind transparent pixels; None for the colours that are stored there."""
        return WHITE if self.preprocess.background is None else self.preprocess.background_colour

    def require_own_size(self, option: str) -> None:
        """Refuse an option that pastes into the picture, for a model that draws only its square."""
        if not self._any_size:
            raise ConfigError(
                f"{option} needs a model that renders at the picture's size, and {self._ref} does "
                "not. Leave it out, use factorized-people, or train a config such as "
                "fomm_video_warp or factorized_clip."
            )

    def canvas(self, picture: Image) -> Canvas:
        """Return the canvas of a picture; raise ValueError if the box goes beyond it."""
        size = (picture.shape[1], picture.shape[0])
        preprocess = self.preprocess
        check_crop(preprocess.crop, size, "--box, or the model's preprocess.crop")
        if self._any_size:
            return Canvas(picture, preprocess.window(size), preprocess.border)
        return SquareCanvas(*preprocess.fitted(picture))

    def keep_transparent(self, canvas: Canvas, clip: Recording, t: int = 0) -> Canvas:
        """Copy the alpha of frame ``t`` of ``clip`` to the canvas, if the model renders alpha."""
        if self._model.draws_opacity and self.background == WHITE:
            canvas.opacity = read_opacity(clip, t, canvas.picture)
        return canvas

    def find_subject(self, region: Image, where: str) -> Landmarks:
        """Return the pose of the model's subject; else raise a ValueError that names ``where``."""
        pose: Landmarks = self._model.find_subject(self.to_tensor([region]), where, **self._choice)
        return pose

    def needs_crops(self, clip: Recording) -> bool:
        """Return whether the model was trained on crops, and the clip's frames are not crops."""
        if finds_subject(self._model) or not has_learned_crops(self._model):
            return False
        return self.preprocess.crop is None and not Cropping.of_model(self._model).is_crop(clip)

    def narrow(self, canvas: Canvas) -> Canvas:
        """Return the canvas, reduced to its window if the model cannot paste into the picture."""
        if self._any_size:
            return canvas
        size = self.preprocess.image_size
        border = cv2.BORDER_REPLICATE
        return SquareCanvas(*fit_image(canvas.picture, size, crop=canvas.window, border=border))

    def check(self, pictures: Sequence[Image], name: str | Path) -> None:
        """Warn if the pictures of an input do not suit the model."""
        if finds_subject(self._model):  # it takes any picture, and says if it has no subject
            return
        size = (self.preprocess.crop or pictures[0].shape[1::-1])[-2:]
        warn_if_stretched(self._model, np.array([size]), str(name))
        warn_if_transparent(self._model, Path(name), self.background, "drawing")
        seen = [self.preprocess.fitted(picture)[0] for picture in pictures]
        warn_if_unusual(self._model, seen, str(name))

    def reopen(self, fitted: tuple[Image, NDArray[Any]], read: Callable[[], Image]) -> Canvas:
        """Return a canvas of ``read()`` if the model renders at any size, else of ``fitted``."""
        return self.canvas(read()) if self._any_size else SquareCanvas(*fitted)

    def to_tensor(self, images: Sequence[Image]) -> Tensor:
        """Return images as (B, 3, H, W) in [0, 1], on the model's device and in its dtype."""
        parameter = next(self._model.parameters())
        batch = torch.from_numpy(np.stack(images)).to(parameter.device)
        return batch.permute(0, 3, 1, 2).to(parameter.dtype, copy=True).div_(255)

    def remember(self, frame: Image) -> Image:
        """Return the copy of a context frame that a forecast needs, downscaled where possible."""
        model = self._model
        has_background = find_method(model, "iter_forecast") and getattr(
            model, "context_background", False
        )
        if model.draws_locally:  # its subject may be small in the picture
            return self.canvas(frame).region
        if has_background:
            return self.canvas(frame).reduced(MAX_CONTEXT_SIDE).region
        return self.preprocess.fitted(frame)[0]

    def forecast(
        self, context: Sequence[Image], canvas: Canvas, steps: int, where: str, **options: Any
    ) -> Iterable[Outputs]:
        """Predict ``steps`` frames after ``context``, from `remember`, which ends at the canvas.

        Each output has a ``render``, and landmarks and layers if the model gives these.
        """
        model = self._model
        iterate = find_method(model, "iter_forecast")
        size = context[-1].shape[1::-1]  # the images of a folder may differ
        if model.draws_locally:
            options |= {"where": where, **self._choice}
        seen = [resize(frame, size) for frame in context]
        frames = self.to_tensor(seen)[None]
        last = self.to_tensor([canvas.region])
        if draws_own_predictions(model):
            predictions: Iterable[Outputs] = model.iter_predictions(frames, steps, last, **options)
            return predictions
        if not self._any_size:
            renders = model.forecast(frames, steps, **options).unbind(dim=1)
        elif iterate is None:
            raise ConfigError(
                f"{self._ref} has a working_size, so it needs a method iter_forecast(frames, "
                "steps, last). Add it, or set working_size to None."
            )
        else:
            renders = iterate(frames, steps, last, **options)  # one at a time; they may be large
        return (Outputs(render=render) for render in renders)


def draws_own_predictions(model: Any) -> bool:
    """Return whether ``iter_predictions`` gives a model's forecast; a subclass may change that."""
    names = {"forecast", "iter_forecast", "iter_predictions"}
    owner = next(base for base in model.pipeline_class.__mro__ if names & vars(base).keys())
    return "iter_predictions" in vars(owner)


def to_crop(box: Sequence[int], flag: str) -> Crop:
    """Return the box that the user has given with a flag; raise ValueError if it is malformed."""
    if len(box) != 4 or min(box[2:]) < 1:
        raise ValueError(f"{flag} {tuple(box)} must be left, top, width and height, in pixels.")
    return box[0], box[1], box[2], box[3]
