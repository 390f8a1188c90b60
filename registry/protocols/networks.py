"""Protocols of the networks that a pipeline is assembled from."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, ClassVar, Literal, Protocol

if TYPE_CHECKING:  # registering a dataset must not import torch
    from torch import Tensor, nn

    from registry.contract import (
        Appearance,
        CriticScores,
        Encoding,
        Judgement,
        Landmarks,
        Layers,
        Motion,
        Pose,
    )


class Network(Protocol):
    """Base protocol of every component that is an ``nn.Module``.

    Attributes:
        example: optional method that creates the inputs for :func:`registry.check`, if the default
            inputs of the role do not fit. It takes a
            :class:`registry.testing.example_inputs.Example` and returns the positional arguments.
        fetches_weights: whether it downloads pretrained weights. It then has an argument
            ``weights``, and ``weights="random"`` builds it without them.
        differentiable: whether gradients pass through it; if not, :func:`registry.check` asks for
            none.
        in_precision: optional method that takes ``int8`` or ``bfloat16``, and returns a faster copy
            for inference, or None. ``predict`` and ``animate`` run that copy on longer inputs.
    """

    example: ClassVar[Any] = None
    in_precision: ClassVar[Any] = None
    fetches_weights: ClassVar[bool] = False
    differentiable: ClassVar[bool] = True

    def parameters(self, recurse: bool = True) -> Iterator[nn.Parameter]:
        """See ``nn.Module``."""

    def train(self, mode: bool = True) -> Any:
        """See ``nn.Module``."""

    def eval(self) -> Any:
        """See ``nn.Module``."""

    def requires_grad_(self, requires_grad: bool = True) -> Any:
        """See ``nn.Module``."""


class Encoder(Network, Protocol):
    """Encodes an image into landmark heatmaps, a pose image or an appearance.

    Attributes:
        fills: fields of Encoding that it returns.
        needs_pose: whether it is an :class:`AppearanceEncoder`.
        in_channels: 3 for images in [0, 1], 1 for pose images in [-1, 1], other numbers for maps.
        out_channels: channels of ``maps``, if other components depend on them; otherwise None.
    """

    fills: tuple[str, ...] = ("maps",)
    needs_pose: bool = False
    in_channels: int = 3
    out_channels: int | None = None

    @abstractmethod
    def __call__(self, image: Tensor) -> Encoding | Tensor:
        """(B, in_channels, H, W) -> Encoding, or only its ``maps`` (see ``as_encoding``)."""


class AppearanceEncoder(Network, Protocol):
    """Encodes the appearance of an image given its pose; registered under ``encoders``.

    Attributes:
        fills: ``maps`` or ``codes``.
        needs_pose: True.
    """

    fills: tuple[str, ...] = ("maps",)
    needs_pose: bool = True

    @abstractmethod
    def __call__(self, image: Tensor, pose: Pose) -> Encoding:
        """(B, 3, H, W), its Pose -> Encoding."""


class Bottleneck(Network, Protocol):
    """Extracts landmarks from heatmaps, a pose image or (for a complete detector) images.

    Attributes:
        fills: fields of Landmarks that it returns besides ``xy``.
        learn: optional method, called before training with the annotated poses (F, J, 2); missing
            keypoints are NaN.
    """

    fills: tuple[str, ...] = ()
    learn: Callable[[Tensor], None] | None = None

    @abstractmethod
    def __call__(self, maps: Tensor) -> Landmarks:
        """(B, C, h, w) -> Landmarks."""


class Rasterizer(Network, Protocol):
    """Draws landmarks as an image or as heatmaps.

    Attributes:
        blank: value of empty pixels; drawn pixels are about 1.
    """

    blank: float = 0.0

    @abstractmethod
    def __call__(self, landmarks: Landmarks) -> Tensor:
        """Landmarks -> (B, C, H, W): one image, or one heatmap per landmark."""

    def edges(self) -> Tensor | None:
        """Return the strengths (N, N) of its limbs, fixed or learned; None if it has none."""
        return None


class Decoder(Network, Protocol):
    """Decodes a rasterized pose and an appearance into an image.

    Attributes:
        out_channels: 3, or 4 with an opacity, if the compositor takes one.
    """

    out_channels: int = 3

    @abstractmethod
    def __call__(self, drawn: Tensor, appearance: Appearance | None) -> Tensor:
        """(B, C, H, W), Appearance -> (B, out_channels, H, W) approximately in [0, 1]."""


class MotionDecoder(Network, Protocol):
    """Generates an image from a source image and a motion; registered under ``decoders``.

    Attributes:
        out_channels: 3, or 4 with an opacity, if the compositor takes one.
        any_size: whether it renders a source of any size, whatever it was trained on.
    """

    out_channels: int = 3
    any_size: bool = False

    @abstractmethod
    def __call__(self, source: Tensor, motion: Motion) -> Tensor:
        """(B, 3, H, W), Motion -> (B, 3, H, W): ``decode(encode(source), motion)``."""

    @abstractmethod
    def encode(self, source: Tensor) -> Any:
        """(B, 3, H, W) -> what ``decode`` takes: tensors, batch first."""

    @abstractmethod
    def decode(self, features: Any, motion: Motion) -> Tensor:
        """Encoded source, Motion -> (B, 3, H, W)."""

    @abstractmethod
    def deform(self, source: Tensor, motion: Motion) -> Tensor:
        """(B, C, i, j), Motion -> (B, C, i, j), warped without inpainting."""


class Compositor(Network, Protocol):
    """Composes the decoded foreground with the source's background; also returns the layers.

    Attributes:
        fills: fields of Layers that it returns besides foreground and background.
        in_channels: of the foreground: 3, or 4 with an opacity.
        hole: what ``pipelines/reconstruction`` passes as ``source_drawn``: the source's ``drawn``
            landmarks, or its encoder's ``foreground``.
    """

    fills: tuple[str, ...] = ()
    in_channels: int = 3
    hole: str = "drawn"

    @abstractmethod
    def __call__(
        self, foreground: Tensor, drawn: Tensor, source: Tensor, source_drawn: Tensor
    ) -> tuple[Tensor, Layers]:
        """(B, 3, H, W), (B, C, H, W), (B, 3, H, W), (B, C, H, W) -> (B, 3, H, W), Layers."""


class MotionNetwork(Network, Protocol):
    """Predicts dense motion from the source image and the landmarks of both images.

    Attributes:
        fills: fields of Motion that it returns besides ``grid``.
        moves_background: whether it takes a fourth argument, ``background``: the output of a
            :class:`BackgroundMotion`.
    """

    fills: tuple[str, ...] = ()
    moves_background: bool = False

    @abstractmethod
    def __call__(self, source: Tensor, landmarks: Landmarks, source_landmarks: Landmarks) -> Motion:
        """(B, 3, H, W), Landmarks of the driving image, Landmarks of the source -> Motion."""


class BackgroundMotion(Network, Protocol):
    """Predicts the motion of the background between two images; registered under ``motions``."""

    @abstractmethod
    def __call__(self, source: Tensor, driving: Tensor) -> Tensor:
        """(B, 3, H, W) twice -> affine map (B, 2, 3) from driving to source."""


class FlowEstimator(Network, Protocol):
    """Estimates the optical flow between two images; registered under ``motions``."""

    @abstractmethod
    def __call__(self, driving: Tensor, source: Tensor) -> Tensor:
        """(B, 3, H, W) twice -> displacements (B, 2, H, W) from driving to source, normalized."""


class Critic(Network, Protocol):
    """A discriminator: scores a sample at one or several scales.

    Attributes:
        conditional: whether it also takes a condition: an image or rasterized landmarks of the same
            batch and image size.
        fills: ``features`` if its output includes the features of its layers.
    """

    conditional: bool = False
    fills: tuple[str, ...] = ()

    @abstractmethod
    def __call__(self, image: Tensor) -> Judgement:
        """(B, C, H, W) -> Judgement; a conditional one: (B, C, H, W), condition -> Judgement."""


class Prior(Network, Protocol):
    """Scores predicted pose images against rasterized samples of an unpaired pose prior."""

    @abstractmethod
    def __call__(self, pose_image: Tensor, prior_drawn: Tensor) -> CriticScores:
        """(B, C, H, W) twice -> CriticScores."""


class HeatmapPrior(Network, Protocol):
    """Changes heatmaps such that their peaks form a likely pose; registered under ``priors``."""

    @abstractmethod
    def __call__(self, maps: Tensor) -> Tensor:
        """Logits (B, K, h, w) -> logits (B, K, h, w)."""

    @abstractmethod
    def learn(self, poses: Tensor) -> None:
        """Fit the prior to annotated poses (F, K, 2); missing keypoints are NaN."""


class ShapePrior(Network, Protocol):
    """Turns discovered landmarks into named keypoints; registered under ``priors``."""

    @abstractmethod
    def __call__(self, landmarks: Tensor) -> Tensor:
        """(B, K, 2) -> (B, J, 2)."""

    @abstractmethod
    def learn_unpaired(self, landmarks: Tensor, poses: Tensor) -> None:
        """Fit the prior to landmarks (N, K, 2), and to complete poses (P, J, 2) of other images."""


class Predictor(Network, Protocol):
    """Predicts future landmark states from past ones.

    One with a :class:`components.layers.condition.Condition` among its submodules also gets the
    keyword ``condition``: an entry of ``Batch.extra``, what a user has chosen, or None.

    Attributes:
        state: how a landmark's state is parametrised; see ``components/ops/landmark_states.py``.
        latent: size of the latent noise per step. If positive, the predictor takes a third argument
            ``noise`` (B, T - 1 + steps, latent); zeros give the most likely future. By default the
            noise is sampled in training and zero in evaluation.
        divergence: KL divergence (B, T - 1) between posterior and prior of the latent in the last
            training call, for ``losses/divergence``.
    """

    latent: int = 0
    divergence: Tensor | None = None

    state: Literal["cholesky", "covariance", "affine", "points", "scored", "weighted"] = "cholesky"

    @abstractmethod
    def __call__(self, states: Tensor, steps: int) -> Tensor:
        """(B, T, K, S) -> (B, T - 1 + steps, K, S), for the times 2 ... T + steps."""


class FramePredictor(Network, Protocol):
    """Predicts future frames from past ones; registered under ``predictors``.

    Attributes:
        latent, divergence: see :class:`Predictor`.
    """

    latent: int = 0
    divergence: Tensor | None = None

    @abstractmethod
    def __call__(self, frames: Tensor, steps: int) -> Tensor:
        """(B, T, 3, H, W) -> (B, T - 1 + steps, 3, H, W), for the times 2 ... T + steps."""
