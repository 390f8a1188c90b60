"""Video prediction: a predictor extrapolates landmarks, and a trained pipeline renders them."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cached_property
from typing import Any

import torch
from torch import Tensor, nn

from components.base_pipeline import BasePipeline, predict_with_grad, split_clip
from components.data.landmark_cache import compute_states, fingerprint
from components.layers.condition import Choice, conditioned, wrong_condition_baseline
from components.ops.landmark_states import constant_velocity, from_states, to_states
from components.ops.regions import find_silhouette
from components.rendering.animation import RenderingMixin, as_renders, find_poses
from components.rendering.context_background import context_background
from components.rendering.methods import find_layer_names
from components.training.parameter_groups import group_parameters
from registry.composition.wiring import Wiring
from registry.contract import Batch, Landmarks, Outputs, need
from registry.data.loader import RunCache
from registry.errors import ConfigError
from registry.limits import check_forecast_length
from registry.protocols import BatchPredictor, Pipeline, Predictor, Renders
from registry.roles import PIPELINES

# state type -> (required field of Landmarks, its name in errors, bottlenecks that provide it)
STATE_MATRICES = {
    "cholesky": ("cov", "covariances", "bottlenecks/gaussian or bottlenecks/monkeynet"),
    "scored": ("cov", "covariances", "bottlenecks/regions"),
    "covariance": ("cov", "covariances", "bottlenecks/gaussian or bottlenecks/monkeynet"),
    "affine": ("affine", "affine maps", "bottlenecks/affine"),
}


@PIPELINES.register_module("pipelines/forecast")
class Forecast(RenderingMixin, BasePipeline):
    """Landmark states of the context frames -> predictor -> future states -> rendered frames.

    Like its ``image_pipeline``, this pipeline can also render an image in other poses.

    Args:
        image_pipeline: trained and frozen; detects landmarks in images and renders an image in
            other poses, as ``registry.protocols.Renders`` says.
        predictor: maps states and a number of steps to predictions; its ``state`` is the state type
            (components/ops/landmark_states.py).
        train_context: number of ground-truth states that the predictor receives in training.
        steps: number of further states that the predictor rolls out autoregressively in training.
        context: number of context frames at inference; None for ``train_context``.
        mirror: also train on the mirrored clips.
        tempo: speed augmentation: clips are played faster or slower by a factor of up to
            exp(``tempo``) in training. Needs ``scored`` states.
        context_background: fill the background behind the subject from the context frames in which
            it is visible. Needs ``bottlenecks/regions``, a compositor and a static camera.

    Attributes:
        working_size: the image pipeline's ``working_size``. If it is not None, frames may have any
            size, and forecasts have the same size.

    Source: factorized sec D; factorized fig 8; monkeynet sec 3.5
    """

    frozen_parts = ("image_pipeline",)
    task = "forecasting"
    fills = frozenset({"states", "true_states"})
    infers = frozenset({"states", "true_states", "frames"})

    def __init__(
        self,
        *,
        image_pipeline: Pipeline,
        predictor: Predictor,
        train_context: int = 10,
        steps: int = 10,
        context: int | None = None,
        mirror: bool = False,
        tempo: float = 0.0,
        context_background: bool = False,
    ) -> None:
        super().__init__()
        if tempo and predictor.state != "scored":
            raise ValueError("tempo needs scored states, as predictors/relative_lstm has.")
        if context_background and "background" not in find_layer_names(image_pipeline):
            raise ValueError(
                "context_background needs an image_pipeline with a compositor and a working_size. "
                "Set it to False."
            )
        self.mirror = mirror
        self.tempo = tempo
        self.context_background = context_background
        self.image_pipeline: Any = image_pipeline
        self.predictor = predictor
        self.train_context = train_context
        self.steps = steps
        self.context = self.frames = context or train_context
        self.working_size: int | None = getattr(image_pipeline, "working_size", None)
        if predictor.latent:
            self.fills |= {"divergence"}

    @cached_property
    def layer_names(self) -> tuple[str, ...]:
        """The names of the layers that the pipeline renders; see ``Renders``."""
        return find_layer_names(self.image_pipeline)

    def forward(self, batch: Batch) -> Outputs:
        """Predict every next state of a clip, first from true states, then from predicted ones."""
        states = self.training_states(batch)
        predictor = conditioned(self.predictor, batch)
        predicted = predictor(states[:, : self.train_context], self.steps)
        divergence = self.predictor.divergence
        return Outputs(states=predicted, true_states=states[:, 1:], divergence=divergence)

    @staticmethod
    def connect_parts(wiring: Wiring) -> None:
        """Size the predictor; use ``points`` states if the landmarks lack the needed matrices."""
        offered = Wiring(wiring.draft, wiring.key("image_pipeline")).connect().fields
        wiring.size("predictor")
        field = "affine" if wiring.argument("predictor.state") == "affine" else "cov"
        if "landmarks" in offered and f"landmarks.{field}" not in offered:
            wiring.draft.set(wiring.key("predictor.state"), "points")

    def training_states(self, batch: Batch) -> Tensor:
        """Return the true states (B, train_context + steps, K, S) of a training batch."""
        states = self.read(need(batch, "frames")) if batch.states is None else batch.states
        clip_length = self.train_context + self.steps
        if states.shape[1] < clip_length:
            raise ValueError(
                f"pipelines/forecast: clips of {states.shape[1]} frames are too short for "
                f"train_context={self.train_context} and steps={self.steps}. "
                f"Set data.train.length={clip_length}."
            )
        return states[:, :clip_length]

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the predictor's parameters, and those that a subclass adds."""
        names = [name for name in super().parameter_groups() if name != self.main_group]
        critics = {name: [getattr(self, name)] for name in names}
        return group_parameters(self, predictor=[self.predictor], **critics)

    @torch.no_grad()
    def read(self, frames: Tensor) -> Tensor:
        """Return the landmark states of clips.

        Shapes:
            (B, T, 3, H, W) -> (B, T, K, S)

        Raises:
            ValueError: the landmarks have no covariances, or no affine maps.
        """
        states = []
        for images in frames.unbind(dim=1):
            landmarks = self.image_pipeline.predict(images).landmarks
            field, label, bottlenecks = STATE_MATRICES.get(self.predictor.state, ("", "", ""))
            matrix = getattr(landmarks, field) if field else None
            if field and matrix is None:
                raise ValueError(
                    f"pipelines/forecast: the image_pipeline's landmarks have no {label}; its "
                    f"bottleneck must be {bottlenecks}."
                )
            states.append(to_states(landmarks.xy, matrix, self.predictor.state, landmarks.score))
        return torch.stack(states, dim=1)

    def iter_forecast(
        self, frames: Tensor, steps: int, last: Tensor, condition: Choice = None
    ) -> Iterator[Tensor]:
        """Yield the frames of ``forecast`` one by one, rendered from ``last`` at its own size.

        ``last`` is the last context frame, at any size. With ``context_background``, ``frames``
        should have the same shape as ``last``.

        Shapes:
            (B, T, 3, S, S), steps, (B, 3, H, W) -> steps of (B, 3, H, W)
        """
        for outputs in self.iter_predictions(frames, steps, last, condition):
            yield need(outputs, "render")

    @torch.no_grad()
    def iter_predictions(
        self, frames: Tensor, steps: int, last: Tensor, condition: Choice = None
    ) -> Iterator[Outputs]:
        """Yield each ``render`` of `iter_forecast` with its ``landmarks`` and any ``layers``."""
        check_forecast_length(steps)
        predictor = conditioned(self.predictor, condition, len(frames))
        states = predictor(self.read(frames), steps)[:, -steps:]
        yield from self._iter_renders(frames, states, last)

    def _to_pose(self, state: Tensor) -> Landmarks:
        """Return the landmarks of a state (B, K, S)."""
        kind = self.predictor.state
        xy, matrix = from_states(state, kind)
        fields: dict[str, Any] = {"score": state[..., 5].clamp(0, 1)} if kind == "scored" else {}
        if matrix is not None:
            fields[STATE_MATRICES[kind][0]] = matrix
        return Landmarks(xy=xy, **fields)

    def _iter_renders(
        self, frames: Tensor, states: Tensor, last: Tensor | None = None
    ) -> Iterator[Outputs]:
        """Render the last of ``frames`` (B, T, 3, H, W) in each of ``states`` (B, steps, K, S).

        ``last``, if given, is the last frame at another size, and is rendered instead.

        Source: factorized sec D
        """
        last = frames[:, -1] if last is None else last
        kept = self._find_unpredicted_shapes(last)
        path = [replace(self._to_pose(state), **kept) for state in states.unbind(dim=1)]
        render = self.renderer(last)
        background = None
        for pose in path:
            outputs = replace(render(pose), landmarks=pose)
            if not self.context_background:
                yield replace(outputs, render=need(outputs, "render").clamp(0, 1))
                continue
            layers = need(outputs, "layers")
            if background is None:
                poses = (find_poses(self.image_pipeline, images) for images in frames.unbind(dim=1))
                masks = [find_silhouette(pose.extra) for pose in poses]
                background = context_background(
                    frames, torch.stack(masks, dim=1), layers.background
                )
            image = torch.lerp(background, layers.foreground, layers.mask).clamp(0, 1)
            yield replace(outputs, render=image, layers=replace(layers, background=background))

    def _find_unpredicted_shapes(self, images: Tensor) -> dict[str, Any]:
        """Return the landmarks' covariances and affine maps that the states do not include."""
        predicted = STATE_MATRICES.get(self.predictor.state, ("",))[0]
        names = [name for name in ("cov", "affine") if name != predicted]
        if predicted and not any(f"landmarks.{n}" in self.image_pipeline.fills for n in names):
            return {}
        landmarks = find_poses(self.image_pipeline, images)
        return {name: getattr(landmarks, name) for name in names}

    def renderer(self, source: Tensor) -> Callable[[Landmarks], Outputs]:
        """Return the image pipeline's function that draws images (B, 3, H, W) in given poses.

        Raises:
            ValueError: the image pipeline does not draw.
        """
        model: Renders | None = as_renders(self.image_pipeline)
        if model is None:
            raise ValueError("pipelines/forecast: its image_pipeline has no renderer.")
        return model.renderer(source)

    @torch.no_grad()
    def forecast(self, frames: Tensor, steps: int, condition: Choice = None) -> Tensor:
        """Predict the frames that follow; ``condition`` is a class's name, a vector or a tensor.

        Shapes:
            (B, T, 3, H, W) in [0, 1] -> (B, steps, 3, H, W)
        Source: factorized sec 4.3
        """
        renders = self.iter_forecast(frames, steps, frames[:, -1], condition)
        return torch.stack(list(renders), dim=1)

    def limbs(self) -> list[tuple[int, int]]:
        """Return the limbs of the image pipeline."""
        return self.image_pipeline.limbs()

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Detect the landmarks of images, as the image pipeline does.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks
        """
        return predict_with_grad(self.image_pipeline, images)

    def infer(self, batch: Batch) -> Outputs:
        """Return the outputs for evaluation: predictions of the frames after the context.

        Shapes:
            Batch with frames (B, T, 3, H, W) -> Outputs with states, true_states, frames, each of
            T - context steps
        """
        return self._rollout(batch, conditioned(self.predictor, batch))

    def baselines(self, untrained: Forecast) -> dict[str, BatchPredictor]:
        """Return the baselines that a forecast is compared with.

        Args:
            untrained: pipeline built from the same config; it receives the trained image pipeline,
                so that only its predictor is untrained.
        """
        untrained.image_pipeline = self.image_pipeline
        return wrong_condition_baseline(self) | {
            "copy_last": self.copy_last,
            "constant_velocity": lambda batch: self._rollout(batch, constant_velocity),
            "untrained": untrained.infer,
        }

    def copy_last(self, batch: Batch) -> Outputs:
        """Predict no motion: repeat the last context frame and its state."""
        frames, steps = split_clip(batch, self.context)
        states = self.read(need(batch, "frames"))
        repeated = states[:, self.context - 1 : self.context].expand(-1, steps, -1, -1)
        frames = frames[:, -1:].expand(-1, steps, -1, -1, -1)
        return Outputs(states=repeated, true_states=states[:, self.context :], frames=frames)

    @torch.no_grad()
    def _rollout(self, batch: Batch, predictor: Callable[[Tensor, int], Tensor]) -> Outputs:
        context, steps = split_clip(batch, self.context)
        states = self.read(need(batch, "frames"))
        predicted = predictor(states[:, : self.context], steps)[:, -steps:]
        drawn = self._iter_renders(context, predicted)
        frames = torch.stack([need(outputs, "render") for outputs in drawn], dim=1)
        return Outputs(states=predicted, true_states=states[:, self.context :], frames=frames)

    def prepare(self, dataset: Any, cache: RunCache) -> Any:
        """Return the states of all frames of a dataset, so that training needs no images.

        Args:
            dataset: a datasets/clips. Any other dataset is returned unchanged, and its states are
                computed in each step.
            cache: stores the states, so that a resumed or repeated run need not compute them again.
        """
        if not all(hasattr(dataset, name) for name in ("clips", "frame_dataset", "length")):
            if self.mirror or self.tempo:
                raise ConfigError("model.mirror and model.tempo need datasets/clips as data.train.")
            return dataset
        cache_key = fingerprint(self.image_pipeline.state_dict(), f"{self.predictor.state}")
        device = next(self.parameters()).device

        def read(images: Tensor) -> Tensor:
            return self.read(images[:, None])[:, 0]

        return compute_states(dataset, read, cache_key, device, cache, self.mirror, self.tempo)
