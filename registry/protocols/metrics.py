"""Protocols of metrics and their baselines."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:  # registering a dataset must not import torch
    from numpy.typing import NDArray

    from registry.contract import Batch, Outputs


class Competitors(Protocol):
    """Keypoint baselines that need no training, fitted to the labelled frames of ``data.fit``."""

    @abstractmethod
    def fit(self, batch: Batch) -> None:
        """Add a batch of ``data.fit``; called only if the config has it."""

    @abstractmethod
    def update(self, batch: Batch) -> None:
        """Add a batch of frames to predict."""

    @abstractmethod
    def predict(self) -> Mapping[str, tuple[NDArray[Any] | None, str]]:
        """Return, by name, the keypoints (N, J, 2) of the frames to predict, and a note.

        If the keypoints are None, the note says why there is no prediction.
        """


class Metric(Protocol):
    """Accumulates a score over a dataset, for the model and for a baseline.

    Attributes:
        reads: fields of Outputs that it reads, as for a loss; ``a|b`` means either. Any field other
            than landmarks makes the pipeline render.
        baseline: name of the baseline that ``guess`` implements.
        fits: whether it has ``fit(outputs, batch)``, which is called first, with the frames of
            ``data.fit``.
        higher_is_better: decides which checkpoint is ``best.pth``, and how results are ranked.
        competitors: class of the :class:`Competitors` of a keypoint metric, which then has
            ``score(points, of_landmarks=False) -> float``: the value of the given points, (N, J, 2)
            for all frames seen by ``update``, in order, or (J, 2) for every frame; numbered like
            the annotation, or with ``of_landmarks`` like the model's landmarks.
    """

    reads: tuple[str, ...] = ("landmarks",)
    baseline: str = "baseline"
    fits: bool = False
    higher_is_better: bool = False
    competitors: Callable[[], Competitors] | None = None

    @abstractmethod
    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch."""

    @abstractmethod
    def compute(self) -> Mapping[str, Any]:
        """Return metric, unit, value, interval and n.

        Secondary values are under ``extra``, means per group of clips under ``activities``, and
        caveats under ``warnings``.
        """

    def view(self, batch: Batch) -> Batch | None:
        """Return the batch with a second view in ``warped`` and ``warp``; None if not needed.

        `update` then gets this batch, and outputs with ``warped_landmarks``.
        """
        return None

    def guess(self, batch: Batch) -> Outputs | None:
        """Return the baseline's prediction, which ``update`` also scores; None if there is none."""
        return None
