"""Stops a run whose loss or gradient is not finite, without making a GPU wait in every step."""

from __future__ import annotations

import math
from collections.abc import Mapping

import torch
from torch import Tensor


class FiniteCheck:
    """Raises an error for numbers that are not finite: at once, or when they are read later.

    Reading a number makes the host wait for the GPU, which then idles until the host has queued
    more work. So the training loop reads only when it logs or saves.

    Args:
        deferred: leave the numbers of a CUDA device there until :meth:`read`.

    Attributes:
        failed: None, or a scalar on that device: 1 if an unread number is not finite, else 0. The
            optimizer then skips its steps.
        iteration: the current one, which the error names; None for none.
    """

    def __init__(self, *, deferred: bool = False) -> None:
        self.deferred = deferred
        self.failed: Tensor | None = None
        self.iteration: int | None = None
        self._unread: list[tuple[int | None, str, list[str], Tensor]] = []

    def require(self, values: Mapping[str, Tensor], advice: str) -> None:
        """Check scalars, by the names that the error gives them.

        Raises:
            FloatingPointError: one is not finite, unless the check is deferred.
        """
        scalars = [value.detach() for value in values.values()]
        if not (self.deferred and scalars and scalars[0].is_cuda):
            _raise_for(self.iteration, advice, list(values), [*map(math.isfinite, scalars)])
            return
        finite = torch.stack(scalars).isfinite()
        self._unread.append((self.iteration, advice, list(values), finite))
        failed = (~finite.all()).float()
        self.failed = failed if self.failed is None else self.failed.maximum(failed)

    def read(self) -> None:
        """Wait for the device, and check the numbers that were left there.

        Raises:
            FloatingPointError: for the first that were not finite.
        """
        unread, failed = self._unread, self.failed
        self._unread, self.failed = [], None
        if failed is not None and failed.item():
            for iteration, advice, names, finite in unread:
                _raise_for(iteration, advice, names, finite.tolist())


def _raise_for(iteration: int | None, advice: str, names: list[str], finite: list[bool]) -> None:
    if not all(finite):
        place = "" if iteration is None else f"iteration {iteration}: "
        culprits = ", ".join(name for name, ok in zip(names, finite) if not ok)
        raise FloatingPointError(
            f"{place}{culprits} is not finite. The last checkpoint is from before this step. "
            f"{advice}"
        )
