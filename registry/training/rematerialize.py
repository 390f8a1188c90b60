"""Activations that are cheap to compute again are not kept for the backward pass.

A norm keeps its input. The ReLU and the convolution after it would keep its result, and a
convolution after upsampling four times as much: half of all that our networks keep. Here they keep
a recipe instead. It is read off the graph, so networks need not know of it; what has no recipe is
kept as usual.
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

WORTH = 2**26  # bytes that a pass must spare

Recipe = Callable[[], Tensor]


class Rematerializer:
    """Spares memory in the forward passes of a network. Results and gradients stay the same.

    That takes a few percent of the time of a large network, but a tenth of a small one's. So it
    ends after the first pass that has little to spare. It does nothing on a GPU, where its cost has
    not been measured.
    """

    def __init__(self) -> None:
        self.spared: int | None = None  # bytes, in the last pass that was tried

    @contextmanager
    def forward(self, device: str) -> Iterator[None]:
        """Return the context for a forward pass."""
        if device != "cpu" or (self.spared is not None and self.spared < WORTH):
            yield
            return
        sizes: dict[int, int] = {}

        def pack(tensor: Tensor) -> Recipe:
            if recipe := _shared(tensor.grad_fn):
                sizes[id(recipe)] = tensor.nbytes
            return recipe or _Kept(tensor)

        with torch.autograd.graph.saved_tensors_hooks(pack, lambda recipe: recipe()):
            yield
        self.spared = sum(sizes.values())


class _Kept:
    """A tensor itself. With hooks, torch no longer notices if it is overwritten, so this does."""

    def __init__(self, tensor: Tensor) -> None:
        self.tensor, self.version = tensor.detach(), tensor._version

    def __call__(self) -> Tensor:
        if self.tensor._version != self.version:
            raise RuntimeError(
                f"a tensor of shape {tuple(self.tensor.shape)} that is needed for gradient "
                "computation has been modified by an inplace operation."
            )
        return self.tensor


def _shared(node: Any) -> Recipe | None:
    """Return a recipe that runs only once for all who keep the result of a node."""
    if node is None:
        return None
    # weakly: the node lives until the whole backward pass is over
    found: Recipe | None = node.metadata.get("recipe", lambda: None)()
    if found is None and (fresh := _recipe(node)):
        found = cache(fresh)
        node.metadata["recipe"] = weakref.ref(found)
    return found


def _recipe(node: Any) -> Recipe | None:
    """Return what computes the result of a node again, if that is cheap.

    A ``torch.autograd.Function`` can offer it as ``ctx.again``, a function of its saved tensors.
    """
    match node and node.name():
        case "NativeBatchNormBackward0" if node._saved_training:
            x, eps = _kept(node._raw_saved_input), node._saved_eps
            leaves = [getattr(each, "variable", None) for each, _ in node.next_functions[1:]]
            # copies, since train.fsdp empties parameters between their uses
            affine = [each.detach().clone() for each in leaves if each is not None]
            if x and len(affine) == 2:
                return lambda: F.batch_norm(x(), None, None, affine[0], affine[1], True, 0.0, eps)
        case "ReluBackward0" | "LeakyReluBackward0":
            slope = getattr(node, "_saved_negative_slope", 0)
            if fresh := _recipe(node.next_functions[0][0]):
                return lambda: F.leaky_relu_(fresh(), slope) if slope else fresh().relu_()
        case "UpsampleBilinear2DBackward0":
            size, corners = node._saved_output_size, node._saved_align_corners
            scales = node._saved_scales_h, node._saved_scales_w
            if small := _shared(node.next_functions[0][0]):
                return lambda: torch.ops.aten.upsample_bilinear2d(small(), size, corners, *scales)
        case _ if hasattr(node, "again"):
            again, saved = node.again, [_kept(each) for each in node._raw_saved_tensors]
            if all(saved):
                return lambda: again(*(each() for each in saved if each))
    return None


def _kept(saved: Any) -> _Kept | None:
    """Return what a node saved, unless other hooks packed it, or torch is too old to tell."""
    packed = getattr(saved, "data", None)
    return packed if isinstance(packed, _Kept) else None
