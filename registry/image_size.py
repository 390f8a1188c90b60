"""The size of images in a config: one side for a square, or height and width."""

from typing import Any

from registry.errors import ConfigError

ImageSize = int | tuple[int, int]

SIZE_ARGUMENTS = ("image_size", "prior_image_size")  # they must equal the size of the images
RESIZE_ARGUMENTS = ("input_size", "map_size", "working_size")  # sizes at which a part works


def as_pair(size: ImageSize, stride: int = 1) -> tuple[int, int]:
    """Return height and width, divided by a stride.

    Example:
        >>> as_pair(64), as_pair((96, 64), stride=2)
        ((64, 64), (48, 32))
    """
    height, width = size if isinstance(size, (tuple, list)) else (size, size)
    return height // stride, width // stride


def is_pair(value: Any) -> bool:
    """Return whether a value of a config is a tuple or list of two integers."""
    return isinstance(value, (tuple, list)) and [type(side) for side in value] == [int, int]


def as_size(size: ImageSize, stride: int = 1) -> ImageSize:
    """Return a size in the form that is compared and stored: a square's side, or else a tuple.

    Example:
        >>> as_size([64, 64]), as_size([96, 64])
        (64, (96, 64))
    """
    height, width = as_pair(size, stride)
    return height if height == width else (height, width)


def aspect_of(size: ImageSize) -> float:
    """Return width / height."""
    height, width = as_pair(size)
    return width / height


def require_square(size: ImageSize, owner: str) -> int:
    """Return the side of a square.

    Raises:
        ConfigError: height and width differ; the message begins with ``owner``.
    """
    height, width = as_pair(size)
    if height != width:
        raise ConfigError(
            f"{owner} needs square images, not {height} x {width} pixels. Train with one number as "
            f"the size, such as image_size={max(height, width)}."
        )
    return height
