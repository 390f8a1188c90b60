"""The base classes of pipelines, and the steps that their ``forward`` methods share."""

from contextlib import suppress
from dataclasses import replace
from typing import Any, ClassVar, cast

import torch
from torch import Tensor, nn
from torch.compiler import is_exporting

from components.layers.condition import find_condition
from components.rendering.animation import RenderingMixin, as_renders
from components.rendering.select_limbs import select_limbs
from components.training.fit_encoder import fit_to_images, fit_to_prior, is_head
from components.training.gan_single_backward import critic_scores, frozen_call
from components.wiring.connections import FEATURES, connect_detector, connect_rasterizer
from registry.build import get_slots
from registry.composition.published import lacks_training_parts
from registry.composition.wiring import Wiring
from registry.contract import (
    Batch,
    Encoding,
    Landmarks,
    MissingFieldError,
    Outputs,
    as_encoding,
    need,
)
from registry.data.loader import RunCache
from registry.field_checks import UNDECLARED
from registry.protocols import Critic, Prior
from registry.roles import CRITICS
from registry.signatures import accepts, find_method

__all__ = ["BasePipeline", "RenderingPipeline", "critic_scores", "frozen_call", "read_landmarks"]

STATE_FIELDS = ("states", "true_states")  # of Outputs; as long as its frames
_NO_GRAD_CODE = torch.no_grad()(lambda: None).__code__  # equal in all that it decorates


def read_landmarks(bottleneck: Any, encoding: Encoding | Tensor) -> Landmarks:
    """Return a bottleneck's landmarks for an encoder's output, with the ``extra`` of both.

    Shapes:
        Encoding with maps (B, C, h, w), or these maps -> Landmarks with xy (B, K, 2)
    """
    encoding = as_encoding(encoding)
    landmarks: Landmarks = bottleneck(need(encoding, "maps"))
    if not encoding.extra:
        return landmarks
    return replace(landmarks, extra={**encoding.extra, **landmarks.extra})


def predict_with_grad(pipeline: Any, images: Tensor) -> Outputs:
    """Return a pipeline's ``predict(images)``, bypassing its ``torch.no_grad`` decorator.

    Shapes:
        (B, 3, H, W) in [0, 1] -> Outputs with landmarks
    """
    if not torch.is_grad_enabled() and not hasattr(pipeline, "pipeline_class"):
        return cast(Outputs, pipeline.predict(images))
    cls = getattr(pipeline, "pipeline_class", type(pipeline))
    predict = cls.predict
    # Unwrap predict rather than call find_landmarks, to keep any steps that a subclass adds.
    if predict.__code__ == _NO_GRAD_CODE:
        predict = predict.__wrapped__
    return cast(Outputs, predict(pipeline, images))


def split_clip(batch: Batch, context: int) -> tuple[Tensor, int]:
    """Return the context frames (B, context, 3, H, W) of clips, and the number of later frames.

    Raises:
        ValueError: the clips have no frames after the context.
    """
    clip = need(batch, "frames", "a dataset of clips (data.test)")
    if clip.shape[1] <= context:
        raise ValueError(
            f"nothing is left to predict in clips of {clip.shape[1]} frames, of which {context} "
            "are given. Increase data.test.length."
        )
    return clip[:, :context], clip.shape[1] - context


def _last_steps(series: Tensor | None, steps: int) -> Any:
    """Return the last steps (B, steps, ...) of a series (B, T, ...), or None if T < steps."""
    return None if series is None or series.shape[1] < steps else series[:, -steps:]


class BasePipeline(nn.Module):
    """Base class of pipelines; a subclass only needs a constructor and ``forward``.

    ``forward`` maps a ``Batch`` to the ``Outputs`` that the losses read. Landmarks are found by the
    parts ``encoder`` and ``bottleneck``, unless you override :meth:`find_landmarks`. Scores,
    panels, parameter groups, packages and the export are derived from ``forward`` and
    :meth:`find_landmarks`. A pipeline with neither these parts nor the override, such as a
    generator, predicts no landmarks.

    Attributes:
        fills, infers: the fields of Outputs that ``forward`` and ``infer`` fill. By default, they
            are determined by a trial training step.
        frozen_parts: names of parts that are never trained, and stay in evaluation mode.
        critic_parts: names of parts that each form a parameter group; None for all critics.
        main_group: the name of the parameter group that holds all other trained parameters.
    """

    fills: frozenset[str] = UNDECLARED
    infers: frozenset[str] = UNDECLARED
    frozen_parts: ClassVar[tuple[str, ...]] = ()
    critic_parts: ClassVar[tuple[str, ...] | None] = None
    main_group: ClassVar[str] = "generator"
    _forward_has_run = True

    def __setattr__(self, name: str, value: Any) -> None:
        if name in type(self).frozen_parts and isinstance(value, nn.Module):
            value.requires_grad_(False).eval()
        super().__setattr__(name, value)

    def train(self, mode: bool = True) -> Any:
        """Set the mode of all parts but the ``frozen_parts``, and return the pipeline."""
        super().train(mode)
        for name, part in self.named_children():
            if name in type(self).frozen_parts:
                part.eval()
        return self

    @staticmethod
    def _connect_parts(wiring: Wiring) -> None:
        is_plain = wiring.draft.get_class(wiring.path).find_landmarks is BasePipeline.find_landmarks
        if is_plain and wiring.get_class("encoder") and wiring.get_class("bottleneck"):
            own_ports = wiring.reads("")
            needs = [name for name in FEATURES if f"encoding.{name}" in own_ports]
            _, landmarks = connect_detector(wiring, needs)
            if "drawn" in own_ports and wiring.get_class("rasterizer"):
                connect_rasterizer(wiring, landmarks)

    connect_parts: Any = _connect_parts

    def find_landmarks(self: Any, images: Tensor) -> Landmarks:
        """Return the landmarks of images, with gradients.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Landmarks with xy (B, K, 2) in [-1, 1]

        Raises:
            NotImplementedError: the pipeline lacks an ``encoder`` or a ``bottleneck``.
        """
        if not (hasattr(self, "encoder") and hasattr(self, "bottleneck")):
            raise NotImplementedError(
                f"{type(self).__name__} must say how landmarks are found. Give it the parts "
                "encoder and bottleneck, or a method find_landmarks(images)."
            )
        return read_landmarks(self.bottleneck, self.encoder(images))

    @property
    def _has_detector(self) -> bool:
        cls = getattr(self, "pipeline_class", type(self))  # a loaded model wraps predict
        names = ("find_landmarks", "predict")
        has_method = any(getattr(cls, name) is not getattr(BasePipeline, name) for name in names)
        has_parts = hasattr(self, "encoder") and hasattr(self, "bottleneck")
        return has_method or has_parts or "find_landmarks" in vars(self)

    def _landmarks(self, images: Tensor) -> Landmarks:
        if not self._has_detector:  # a generator, or a predictor of pixels
            return Landmarks(xy=images.new_zeros(len(images), 0, 2))
        return self.find_landmarks(images)

    def _with_source_landmarks(self, outputs: Outputs, batch: Batch) -> Outputs:
        """Add the source's landmarks for a loss that reads them, if ``forward`` has not."""
        if outputs.source_landmarks is not None or batch.source is None:
            return outputs
        return replace(outputs, source_landmarks=self._landmarks(batch.source))

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Detect the landmarks of images.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks
        """
        return Outputs(landmarks=self._landmarks(images))

    @torch.no_grad()
    def infer(self, batch: Batch) -> Outputs:
        """Run inference on a batch, and return the outputs for metrics and panels.

        The landmarks come from ``predict``. For a clip, ``forecast`` predicts all frames after the
        first ``self.frames``. Other fields come from ``forward``, provided that it runs without
        training-only data and parts. If ``forward`` returns no render, ``renderer`` supplies one.

        Shapes:
            Batch with driving (B, 3, H, W), or with frames (B, T, 3, H, W) -> Outputs

        Raises:
            ValueError: a clip is too short to leave a frame to forecast.
        """
        if batch.driving is None and batch.frames is not None:
            return self._infer_clip(batch)
        outputs = self.predict(need(batch, "driving"))
        missing = [name for name in self.infers if getattr(outputs, name, True) is None]
        if batch.source is None or not (missing or self.infers is UNDECLARED):
            return outputs
        further = self._try_forward(batch)
        draws = isinstance(self, RenderingMixin) and find_method(self, "renderer")
        if (further is None or (draws and further.render is None)) and (model := as_renders(self)):
            drawn = model.renderer(batch.source)(need(outputs, "landmarks"))
            further = replace(further or drawn, render=drawn.render, layers=drawn.layers)
        return replace(further or outputs, landmarks=outputs.landmarks)

    def _infer_clip(self, batch: Batch) -> Outputs:
        if not (forecast := find_method(self, "forecast")):
            return self(batch)
        context, steps = split_clip(batch, getattr(self, "frames", 1))
        inputs = [context, steps]
        if (layer := find_condition(self)) and accepts(forecast, *inputs, None):
            inputs.append(need(batch, f"extra.{layer.key}"))
        outputs = Outputs()
        with suppress(Exception):  # forward may take only clips as long as those of the training
            outputs = self._try_forward(batch) or outputs
        # forward has seen the whole clip, so its frames and samples are not forecasts
        extra = {name: value for name, value in outputs.extra.items() if name != "samples"}
        series = {name: _last_steps(getattr(outputs, name), steps) for name in STATE_FIELDS}
        return replace(outputs, frames=forecast(*inputs), extra=extra, **series)

    def _try_forward(self, batch: Batch) -> Outputs | None:
        """Return the outputs of ``forward``, or None if it needs training-only data or parts."""
        # an error would break the trace, so reuse the outcome of the last eager call
        if is_exporting():
            return self(batch) if self._forward_has_run else None
        self._forward_has_run = False
        try:
            outputs: Outputs = self(batch)
        except MissingFieldError, KeyError:  # KeyError for a missing entry of extra
            return None
        except Exception as error:
            uses_empty_field = "NoneType" in str(error)
            if uses_empty_field or lacks_training_parts(self):
                return None
            raise
        self._forward_has_run = True
        return outputs

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the trained parameters: ``main_group``, and then one group for each critic."""
        critics = type(self).critic_parts
        critics = self._find_critics() if critics is None else critics
        groups: dict[str, list[nn.Parameter]] = {self.main_group: []}
        for name, parameter in self.named_parameters():
            part = name.partition(".")[0]
            if parameter.requires_grad:
                group = part if part in critics else self.main_group
                groups.setdefault(group, []).append(parameter)
        return {name: members for name, members in groups.items() if members}

    def _find_critics(self) -> tuple[str, ...]:
        slots = get_slots(type(self)).items()
        annotated = [name for name, protocols in slots if set(protocols) <= {Critic, Prior}]
        classes = CRITICS.module_dict.values()
        return (
            *annotated,
            *(name for name, part in self.named_children() if type(part) in classes),
        )

    def prepare(self, dataset: Any, cache: RunCache) -> Any:
        """Fit the parts that learn from the prior or the images, and return the training set.

        Raises:
            ConfigError: the dataset's images show no object.
        """
        if any(hasattr(part, "learn_prior_poses") for part in self.modules()):
            fit_to_prior(self, cache)
        encoder = getattr(self, "encoder", None)
        if getattr(self, "fit_encoder", False) is True or is_head(encoder):
            fit_to_images(encoder, dataset, cache)
        return dataset

    def example(self, make: Any) -> tuple[Batch]:
        """Return the input for ``registry.check``; override it to add entries to ``extra``."""
        batch = make.batch()
        if layer := find_condition(self):
            choice = 0 if layer.classes else [1.0] * len(layer.weight)
            batch = replace(batch, extra={layer.key: layer.parse(choice, len(batch.driving))})
        return (batch,)

    def limbs(self) -> list[tuple[int, int]]:
        """Return the limbs that the part ``rasterizer`` draws, if any, including learned ones."""
        edges = getattr(getattr(self, "rasterizer", None), "edges", None)
        return select_limbs(edges()) if callable(edges) else []


class RenderingPipeline(RenderingMixin, BasePipeline):
    """A :class:`BasePipeline` that also renders; a subclass defines ``renderer(source)``.

    ``renderer`` returns a function from Landmarks to Outputs with a ``render``; see
    :class:`registry.protocols.Renders`. All rendering commands and methods are built on it.
    """

    def reconstruct(self, source: Tensor, driving: Tensor) -> Tensor:
        """Render ``source`` in the pose of ``driving``.

        Shapes:
            (B, 3, H, W), (B, 3, H, W) -> (B, 3, H, W)
        """
        return need(self.infer(Batch(source=source, driving=driving)), "render")
