"""Batches of images whose pixels are computed only if something reads them.

A frozen network whose output is cached needs to know which images it is given, but not their
pixels. Each image therefore has a key, made of its item's stored pixels and of what has been done
to them. Equal keys mean equal pixels, within one process.
"""

from collections.abc import Callable, Hashable, Iterable, Sequence
from functools import cached_property
from typing import Any

import torch
from torch import Tensor
from torch.utils._pytree import tree_map_only

from registry.typecheck import is_shipped

# Whose layers our parts hold. They get images only after our code has computed with them.
LIBRARIES = ("torch.", "torchvision.", "timm.", "transformers.", "lpips.", "mmengine.")
# What can be answered without pixels.
METADATA = frozenset(
    {
        *(getattr(Tensor, name).__get__ for name in ("shape", "ndim", "dtype", "device")),
        *(getattr(Tensor, name).__get__ for name in ("requires_grad", "is_cpu")),
        *(Tensor.size, Tensor.dim, Tensor.__len__),
    }
)


class DeferredImages(Tensor):
    """A tensor on the CPU that computes its values when an operation first needs them.

    Every operation on it returns an ordinary tensor.

    Args:
        shape, dtype: of the result; (B, C, H, W).
        compute: returns the values.
        identify: returns a key for each of the B images.
    """

    def __new__(cls, shape: Sequence[int], dtype: torch.dtype, *_: Any) -> DeferredImages:
        """Make a tensor without storage."""
        return Tensor._make_wrapper_subclass(cls, tuple(shape), dtype=dtype)  # type: ignore[no-any-return,attr-defined,unused-ignore]

    def __init__(
        self,
        shape: Sequence[int],
        dtype: torch.dtype,
        compute: Callable[[], Tensor],
        identify: Callable[[], Sequence[Hashable]],
    ) -> None:
        self._compute = compute
        self._identify = identify
        self._computed: tuple[Tensor, int] | None = None  # with their version at that time

    def pixels(self) -> Tensor:
        """Return the values as an ordinary tensor, the same one at every call."""
        if self._computed is None:
            # as if they had been computed with the batch, outside the model's modes
            with torch.autocast("cpu", enabled=False), torch.inference_mode(False):
                pixels = self._compute()
            self._computed = pixels, pixels._version
        return self._computed[0]

    @property
    def is_unchanged(self) -> bool:
        """Whether no operation has written into the pixels."""
        return self._computed is None or self._computed[0]._version == self._computed[1]

    @cached_property
    def keys(self) -> Sequence[Hashable]:
        """The key of each image, as long as it :attr:`is_unchanged`."""
        return self._identify()

    @classmethod
    def __torch_function__(cls, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if func in METADATA:
            with torch._C.DisableTorchFunctionSubclass():
                return func(*args, **(kwargs or {}))
        return cls.__torch_dispatch__(func, types, args, kwargs)

    @classmethod
    def __torch_dispatch__(cls, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:  # type: ignore[override,unused-ignore]
        args, kwargs = tree_map_only(cls, cls.pixels, (args, kwargs or {}))
        return func(*args, **kwargs)


def can_defer(parts: Iterable[Any]) -> bool:
    """Return whether none of a run's modules, transforms and hooks is a user's.

    A user's code may write into an image from which another is still to be computed.
    """
    return all(is_shipped(cls) or cls.__module__.startswith(LIBRARIES) for cls in map(type, parts))


def identify_images(images: Tensor) -> Sequence[Hashable]:
    """Return a key for each of a batch of images (B, C, H, W), deferred or not."""
    if isinstance(images, DeferredImages) and images.is_unchanged:
        return images.keys
    return identify_rows(images.movedim(1, -1))


def identify_rows(values: Tensor) -> list[Hashable]:
    """Return a key for the values of each row of a tensor."""
    rows = values.detach().cpu().contiguous()
    as_bytes = rows.flatten(1).view(torch.uint8).numpy()
    # Python's hash has 64 bits, with another salt in each process.
    return [(rows.shape[1:], rows.dtype, hash(row.tobytes())) for row in as_bytes]


def transform_images(
    images: Tensor, transform: Callable[[Tensor], Tensor], name: Hashable, *parameters: Tensor
) -> Tensor:
    """Return ``transform(images)``; if the images are deferred, so is the result.

    Args:
        images: (B, C, H, W).
        transform: keeps the shape, and treats each image on its own.
        name, parameters: all that its result depends on besides the image: the operation with its
            settings, and tensors (B, ...) with a row for each image.
    """
    if not (isinstance(images, DeferredImages) and images.is_unchanged):
        return transform(images)

    def identify() -> list[Hashable]:
        rows = (identify_rows(each.reshape(len(each), -1)) for each in parameters)
        return [(name, *keys) for keys in zip(images.keys, *rows, strict=True)]

    return DeferredImages(images.shape, images.dtype, lambda: transform(images.pixels()), identify)
