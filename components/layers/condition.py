"""The condition of a predictor, such as an action: how it is declared, chosen and embedded."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn

from registry.contract import Batch, need
from registry.errors import did_you_mean

Choice = str | int | Sequence[float] | Tensor | None


class Condition(nn.Module):
    """Embeds a class or a vector. A predictor that has this as a submodule is conditional.

    The predictor's pipeline then passes the predictor the extra argument ``condition``.

    Args:
        key: the entry of ``Batch.extra`` that holds the condition.
        values: the names of the classes, or the length C of a vector.
        width: the size D of the embedding.

    Shapes:
        class numbers (B,) or vectors (B, C) -> (B, 1, D); one for each time, (B, T) or (B, T, C),
        -> (B, T, D); None -> (1, 1, D), the mean of the classes or the embedding of zeros

    Raises:
        ValueError: ``values`` is empty.
    """

    def __init__(self, key: str, values: Sequence[str] | int, width: int) -> None:
        super().__init__()
        if not values:
            raise ValueError("a condition needs the names of its classes, or its length.")
        self.key = key
        self.classes = () if isinstance(values, int) else tuple(values)
        count = values if isinstance(values, int) else len(values)
        self.weight = nn.Parameter(torch.randn(count, width))

    def forward(self, condition: Tensor | None) -> Tensor:
        if condition is None:
            return bool(self.classes) * self.weight.mean(dim=0)[None, None]
        if self.classes:
            embedded = nn.functional.embedding(condition.long(), self.weight)
        else:
            embedded = condition.to(self.weight) @ self.weight
        return embedded[:, None] if embedded.ndim == 2 else embedded

    def describe(self) -> str:
        """Return what a user can choose, in words."""
        if self.classes:
            return f"one of {', '.join(self.classes)}"
        return f"{len(self.weight)} numbers with commas between them"

    def parse(self, choice: Choice, batch_size: int) -> Tensor | None:
        """Return a class's name or number, or a vector, as the condition of a whole batch.

        Raises:
            ValueError: there is no such class, or the vector has another length.
        """
        if choice is None or isinstance(choice, Tensor):
            return choice
        problem = f"the condition must be {self.describe()}, not {choice!r}."
        if self.classes:
            numbers: Mapping[str, int] = {str(i): i for i in range(len(self.classes))}
            numbers = {**numbers, **{name: i for i, name in enumerate(self.classes)}}
            if str(choice) not in numbers:
                hint = did_you_mean(str(choice), self.classes)
                raise ValueError(problem + (hint if "Did you" in hint else ""))
            return torch.full((batch_size,), numbers[str(choice)], device=self.weight.device)
        items = choice if isinstance(choice, (list, tuple)) else str(choice).split(",")
        try:
            vector = self.weight.new_tensor([float(item) for item in items])
        except ValueError:
            raise ValueError(problem) from None
        if len(vector) != len(self.weight) or not vector.isfinite().all():
            raise ValueError(problem)
        return vector.expand(batch_size, -1)


def find_condition(model: Any) -> Condition | None:
    """Return the condition of a predictor, or of a pipeline; None if it takes none."""
    modules = model.modules() if isinstance(model, nn.Module) else ()
    return next((module for module in modules if isinstance(module, Condition)), None)


def add_condition(inputs: Tensor, predictor: nn.Module, condition: Tensor | None) -> Tensor:
    """Add the embedding of a whole clip's condition, if any, to a predictor's inputs (B, T, D).

    Raises:
        ValueError: the condition changes over time.
    """
    if (layer := find_condition(predictor)) is None:
        return inputs
    embedded = layer(condition)
    if embedded.shape[1] > 1:
        raise ValueError(f"'{layer.key}' has a value for each time. Give one for the whole clip.")
    return inputs + embedded


def conditioned(
    predictor: Any, choice: Batch | Choice, batch_size: int = 1
) -> Callable[..., Tensor]:
    """Return a predictor that is bound to a batch's condition, or to one that a user has chosen.

    Raises:
        MissingFieldError: the batch lacks the condition.
        ValueError: the predictor takes no condition, or a different one.
    """
    layer = find_condition(predictor)
    if layer is None:
        if choice is None or isinstance(choice, Batch):
            return predictor
        raise ValueError("this model's predictor takes no condition. Leave it out.")
    if isinstance(choice, Batch):
        choice = need(choice, f"extra.{layer.key}", "the dataset, as datasets/clips with classes")
    return partial(predictor, condition=layer.parse(choice, batch_size))


def wrong_condition_baseline(pipeline: Any) -> dict[str, Callable[[Batch], Any]]:
    """Return the baseline that forecasts each clip with another class; empty without classes."""
    layer = find_condition(pipeline)
    if layer is None or len(layer.classes) < 2:
        return {}
    count = len(layer.classes)

    def infer(batch: Batch) -> Any:
        right = need(batch, f"extra.{layer.key}")
        shifts = 1 + torch.arange(len(right), device=right.device) % (count - 1)
        wrong = (right + shifts.reshape(-1, *(1,) * (right.ndim - 1))) % count
        return pipeline.infer(replace(batch, extra={**batch.extra, layer.key: wrong}))

    return {"wrong_condition": infer}
