"""Protocols of datasets, readers and augmentations."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:  # registering a dataset must not import torch
    from pathlib import Path

    import numpy as np
    import torch
    from numpy.typing import NDArray
    from torch import Tensor

    from registry.contract import Batch
    from registry.raw import About, RawClip


class Dataset(Protocol):
    """An indexed collection of images, clips or poses, with their keypoints if annotated.

    This is enough for poses; a dataset with images is an :class:`ImageDataset` or a
    :class:`ClipDataset`.

    Attributes:
        keypoint_names: J names.
        edges: limbs, as pairs of keypoint indices.
        flip_pairs: pairs of left and right keypoints.
        generated: whether items are synthesised from a seed, so that splits cannot overlap.
        source_files: the files that its items are read from, if a user may change them. A run
            refuses to resume after their content has changed.
    """

    keypoint_names: Sequence[str]
    edges: Sequence[tuple[int, int]]
    flip_pairs: Sequence[tuple[int, int]]
    generated: bool = False
    source_files: Sequence[Path] = ()

    @abstractmethod
    def __len__(self) -> int:
        """Number of items."""

    @abstractmethod
    def keypoints(self, index: int) -> NDArray[np.float32] | None:
        """Return the pose (J, 2) in [-1, 1] of an item; None if a keypoint is missing."""


class ImageDataset(Dataset, Protocol):
    """A dataset of images, image pairs or clips.

    Attributes:
        random_target: whether the target depends on ``rng`` as well as on the index.
        prepare: optional method of ``data.train``, called once before the first step with the
            :class:`registry.data.loader.RunCache`, for what takes long to compute. Name its
            parameter ``cache``, or annotate it; a method that seems to take something else is
            skipped with a warning. Annotate it if your class calls the method too.
    """

    random_target: bool = False
    prepare: Callable[[Any], None] | None = None

    @abstractmethod
    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return an item's name and arrays, keyed like Batch; images are (H, W, 3) uint8.

        A grey image may be (H, W) or (H, W, 1).
        """


class ClipDataset(ImageDataset, Protocol):
    """An image dataset whose items are the consecutive frames of clips."""

    @abstractmethod
    def clip_ranges(self) -> Sequence[tuple[str, range]]:
        """Return the name of each clip and the indices of its frames."""

    @abstractmethod
    def image(self, index: int) -> NDArray[np.uint8]:
        """Return only the image (H, W, 3) of an item."""

    @abstractmethod
    def size(self, index: int) -> NDArray[np.float32]:
        """Return width and height (2,) of that image in original pixels."""


class Reader(Protocol):
    """Reads the clips of a dataset in its original layout, for ``keypoint-zoo prepare NAME``.

    The constructor takes ``raw``, the folder with the downloaded files, and options with defaults,
    such as the variant of a protocol. It raises a FileNotFoundError that says what is missing.

    Attributes:
        about: metadata of the dataset.
        keypoint_names: J names.
        edges: limbs, as pairs of keypoint indices.
        flip_pairs: pairs of left and right keypoints.
        image_size: side in pixels of the stored images, unless ``--size`` says otherwise.
        lossless: store PNG instead of JPEG, for small images that are compared pixel by pixel.
        own_recordings: whether the clips are the user's own recordings. Contact sheets are then
            written, and the frame gap of training pairs is chosen from the motion.
        notes: messages for the user, complete once ``clips`` is exhausted.
    """

    about: About
    keypoint_names: Sequence[str]
    edges: Sequence[tuple[int, int]]
    flip_pairs: Sequence[tuple[int, int]]
    image_size: int = 128
    lossless: bool = False
    own_recordings: bool = False
    notes: Sequence[str] = ()

    @abstractmethod
    def clips(self) -> Iterator[RawClip]:
        """Yield the clips, in the same order at every call."""


class Transform(Protocol):
    """Augments a batch on its device, with a separate random seed for each item.

    One that changes images passes a finder's masks on only if it sets ``keeps_finder_masks``, which
    says that it moves no pixels, or that it moves these masks too.

    Attributes:
        copies: factor by which the batch grows.
        fills: fields of Batch, or keys of its ``extra``, that it adds.
    """

    copies: int = 1
    fills: tuple[str, ...] = ()

    @abstractmethod
    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        """Batch, seeds (B,) on the CPU -> Batch."""


class Spline(Protocol):
    """One warp of the plane per item of a batch, such as ``components.ops.tps.Spline``."""

    @abstractmethod
    def __call__(self, xy: Tensor) -> Tensor:
        """(B, P, 2) -> (B, P, 2)."""

    @abstractmethod
    def grid(self, height: int, width: int, grid: Any = "half_pixel") -> Tensor:
        """Return the sampling grid (B, H, W, 2): the source position of each pixel."""


class Warp(Protocol):
    """Samples random splines that deform images."""

    @abstractmethod
    def __call__(self, seeds: Tensor, stream: int, device: torch.device) -> Any:
        """Seeds (B,), index of the random stream -> Spline of B warps."""
