"""Recompute cheap activations in the backward pass; part of ``train.checkpointing``.

A normalisation layer saves its input. The ReLU and the convolution after it would save its output
too, and a convolution after upsampling four times as much: half of all that the built-in networks
save. Here they save a function that recomputes the tensor. That function is derived from the
autograd graph, through private fields of its nodes, so networks need no changes. All other tensors
are saved as usual.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional as F

MIN_SAVED_BYTES = 2**26  # recomputation stops after a forward pass that saves less memory

Recipe = Callable[[], Tensor]  # returns a tensor that the backward pass needs


class Rematerializer:
    """Saves memory in the forward passes of a network. Results and gradients stay the same.

    That takes a few percent of the time of a large network, but a tenth of a small one's. So it
    stops after the first pass that saves less than ``MIN_SAVED_BYTES``. It does nothing on a GPU,
    where its cost has not been measured.
    """

    def __init__(self) -> None:
        self.saved_bytes: int | None = None  # in the last pass with recomputation

    @contextmanager
    def forward(self, device: str) -> Iterator[None]:
        """Return the context for a forward pass."""
        if device != "cpu" or (self.saved_bytes is not None and self.saved_bytes < MIN_SAVED_BYTES):
            yield
            return
        sizes: dict[int, int] = {}

        def pack(tensor: Tensor) -> Recipe:
            if recipe := _get_cached_recipe(tensor.grad_fn):
                sizes[id(recipe)] = tensor.nbytes
            return recipe or _SavedTensor(tensor)

        with torch.autograd.graph.saved_tensors_hooks(pack, lambda recipe: recipe()):
            yield
        self.saved_bytes = sum(sizes.values())


class _SavedTensor:
    """A tensor saved as usual. It checks for in-place changes, which torch skips under hooks."""

    def __init__(self, tensor: Tensor) -> None:
        self.tensor, self.version = tensor.detach(), tensor._version

    def __call__(self) -> Tensor:
        if self.tensor._version != self.version:
            raise RuntimeError(
                f"a tensor of shape {tuple(self.tensor.shape)} that is needed for gradient "
                "computation has been modified by an inplace operation."
            )
        return self.tensor


def _get_cached_recipe(node: Any) -> Recipe | None:
    """Return a recipe that runs only once for all operations that saved a node's output."""
    if node is None:
        return None
    # a weak reference: the node lives until the whole backward pass is over
    cached: Recipe | None = node.metadata.get("recipe", lambda: None)()
    if cached is None and (recipe := _make_recipe(node)):
        cached = cache(recipe)
        node.metadata["recipe"] = weakref.ref(cached)
    return cached


def _make_recipe(node: Any) -> Recipe | None:
    """Return a function that recomputes the output of an autograd node, if that is cheap.

    A ``torch.autograd.Function`` can offer ``ctx.recompute``, a function of its saved tensors.
    """
    match node and node.name():
        case "NativeBatchNormBackward0" if node._saved_training:
            x, eps = _get_saved_tensor(node._raw_saved_input), node._saved_eps
            leaves = [getattr(item, "variable", None) for item, _ in node.next_functions[1:]]
            # copies, since train.fsdp empties parameters between their uses
            affine = [item.detach().clone() for item in leaves if item is not None]
            if x and len(affine) == 2:
                return lambda: F.batch_norm(x(), None, None, affine[0], affine[1], True, 0.0, eps)
        case "ReluBackward0" | "LeakyReluBackward0":
            slope = getattr(node, "_saved_negative_slope", 0)
            if recompute_input := _make_recipe(node.next_functions[0][0]):
                return lambda: (
                    F.leaky_relu_(recompute_input(), slope) if slope else recompute_input().relu_()
                )
        case "UpsampleBilinear2DBackward0":
            size, align_corners = node._saved_output_size, node._saved_align_corners
            scales = node._saved_scales_h, node._saved_scales_w
            if low_resolution := _get_cached_recipe(node.next_functions[0][0]):
                return lambda: torch.ops.aten.upsample_bilinear2d(
                    low_resolution(), size, align_corners, *scales
                )
        case _ if hasattr(node, "recompute"):
            recompute, saved = (
                node.recompute,
                [_get_saved_tensor(item) for item in node._raw_saved_tensors],
            )
            if all(saved):
                return lambda: recompute(*(item() for item in saved if item))
    return None


def _get_saved_tensor(saved: Any) -> _SavedTensor | None:
    """Return a node's saved tensor; None if other hooks packed it or torch does not expose it."""
    packed = getattr(saved, "data", None)
    return packed if isinstance(packed, _SavedTensor) else None
