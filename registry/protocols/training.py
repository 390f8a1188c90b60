"""Protocols of what the training loop calls: the pipeline, its losses, and hooks."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, ClassVar, Protocol

from registry.card_text import CardText
from registry.protocols.networks import Network

if TYPE_CHECKING:  # registering a dataset must not import torch
    from torch import Tensor, nn

    from registry.contract import Batch, Outputs

BatchPredictor = Callable[["Batch"], "Outputs"]  # a model or a baseline, in evaluation


class Pipeline(Network, Protocol):
    """A complete model: maps a Batch to Outputs in training, and images to Outputs in inference.

    :class:`components.base_pipeline.BasePipeline` supplies everything but ``forward``. Without it,
    also write ``predict(images)`` for the commands, and ``infer(batch)`` for the metrics.

    Attributes:
        task: the model's task, as a pipeline tag of the Hugging Face Hub.
        version: incremented when weights of an earlier version no longer fit.
        frames: how many frames a prediction needs.
        fills: fields of Outputs that ``forward`` fills, dotted if nested.
        infers: the same for ``infer``, which metrics read; empty if it has no ``infer``.
        blank: value of empty pixels in its rasterizer's output.
        training_only: arguments that are None in a loaded or published model, as critics and
            priors always are.
        exported_parts: those of ``detector`` and ``renderer`` that ``zoo.export`` may write. Leave
            out a part that searches, since a graph would keep the choices of one example.
        exported_extras: keys in the ``extra`` of its landmarks that an exported detector returns.
        card_text: what its model card says about it, beyond what follows from its task. If that
            depends on its arguments, a class method ``adapt_card_text(arguments)`` returns it.
    """

    task: ClassVar[str] = "keypoint-detection"
    version: ClassVar[int] = 1
    training_only: ClassVar[tuple[str, ...]] = ()
    exported_parts: ClassVar[tuple[str, ...]] = ("detector", "renderer")
    exported_extras: ClassVar[tuple[str, ...]] = ()
    card_text: ClassVar[CardText] = CardText()
    frames: int = 1
    fills: frozenset[str] = frozenset()
    infers: frozenset[str] = frozenset()
    blank: float = 0.0

    @abstractmethod
    def __call__(self, batch: Batch) -> Outputs:
        """Batch -> Outputs, everything that the losses read."""

    @abstractmethod
    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the trained parameters by group (generator, critic); clipping is per group."""

    def limbs(self) -> list[tuple[int, int]]:
        """Return the limbs between its landmarks, for drawings, cards and tables."""
        return []

    def prepare_export(self) -> dict[str, Any]:
        """Turn off what a graph cannot hold, and return facts for the file's description, as JSON.

        ``zoo.export`` calls this on a copy of the model.
        """
        return {}

    def baselines(self, untrained: Any) -> dict[str, BatchPredictor]:
        """Return untrained baseline predictors by name; empty if those of the metrics suffice.

        Args:
            untrained: the same pipeline with newly initialised weights.
        """
        return {}

    def prepare(self, dataset: Any, cache: Any) -> Any:
        """Return the dataset to train on: ``dataset`` itself, or one computed from it.

        Args:
            dataset: ``data.train``.
            cache: :class:`registry.data.loader.RunCache`, for expensive results.
        """
        return dataset


class Loss(Network, Protocol):
    """Computes a scalar loss from a pipeline's outputs and their batch.

    Attributes:
        reads: the fields that it needs: of Outputs, dotted if nested (``landmarks.prob``), and of
            the batch (``batch.flow``, ``batch.extra.boxes``). A
            config that does not fill them is rejected before training.
        undivided: the last batch's loss before normalisation, a scalar without gradient. Set by
            losses that are divided by their running mean, whose value does not show progress.
        autocasts: whether ``train.amp`` calls it under autocast, which speeds up a network inside
            it. It must then compute its distances in float32. Other losses run in float32.
    """

    reads: tuple[str, ...] = ()
    undivided: Tensor | None = None
    autocasts: bool = False

    @abstractmethod
    def __call__(self, outputs: Outputs, batch: Batch) -> Tensor:
        """Outputs, Batch -> scalar, weighted."""


class Hook(Protocol):
    """Called by the training loop; see ``registry.training.runner.Hook`` for all of its methods."""
