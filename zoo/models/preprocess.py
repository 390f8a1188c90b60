"""From images of any size to the input of a model, and landmarks back to the images."""

import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

import cv2
import numpy as np
import torch
from numpy.typing import NDArray
from PIL import Image, ImageOps
from torch import Tensor

from components.data.media.float_range import check_float_range
from components.data.media.grayscale import expand_gray
from components.data.media.image_stack import decode_bytes
from components.data.media.resize import Crop, check_crop, fit_image, source_window, to_pixels
from components.data.media.transparency import Colour, blend, read_on, to_rgba
from components.ops.image.rescale import interpolate, shrink
from registry.contract import summarize_fields
from registry.findings import Finding
from registry.framing import CROP_SIZE_KEY, GEOMETRY_KEYS, SUBJECT_KEY, Framing, summarize
from registry.image_size import ImageSize, as_pair, as_size, aspect_of
from registry.runtime.progress import write_line
from registry.subject_selection import add_learned, names_class

ImageLike = str | os.PathLike[str] | Image.Image | bytes | NDArray[np.uint8]
Images = ImageLike | Iterable[ImageLike]

ACCEPTED_INPUTS = "paths of images, PIL images, or NumPy arrays (H, W, 3) uint8 RGB, one or a list"
MAX_ASPECT_ERROR = 0.05  # a tensor within this share of the expected proportions has them
RECORD_KEYS = (*GEOMETRY_KEYS, "background", "finder", CROP_SIZE_KEY, SUBJECT_KEY)


@dataclass(frozen=True, slots=True, repr=False)
class PreprocessedImages:
    """A batch for a model, with the mapping back to the original images."""

    images: Tensor  # (N, 3, h, w) in [0, 1]
    affines: NDArray[np.float64]  # (N, 2, 3): pixels of the originals to coordinates in [-1, 1]

    __repr__ = summarize_fields

    def to_original(self, xy: Tensor) -> NDArray[np.float32]:
        """Return landmarks in pixels of the original images, pixel centres at integers.

        Shapes:
            (N, K, 2) in [-1, 1] -> (N, K, 2)

        Raises:
            ValueError: the landmarks are not of these images.
        """
        landmarks = xy.detach().float().cpu().numpy()
        if len(landmarks) != len(self.affines) or landmarks.ndim != 3:
            raise ValueError(
                f"landmarks of {len(self.affines)} images must be ({len(self.affines)}, K, 2), not "
                f"{landmarks.shape}: each image has its own mapping."
            )
        return np.stack(
            [to_pixels(points, affine) for points, affine in zip(landmarks, self.affines)]
        )


@dataclass(frozen=True, slots=True)
class Preprocess:
    """Converts images of any size to a model's input, in the same way as its training frames.

    Attributes:
        image_size: side of the model's images, or their (height, width).
        fit: "stretch", "pad" or "crop" to that shape.
        crop: (left, top, width, height) in pixels, which is cut out first.
        device, dtype: the model's device and dtype when it was loaded; change them with
            ``dataclasses.replace``.
        frame_size: (width, height) of the frames that the crop was chosen for, if known. A line on
            stderr names any other size.
        padding: "black", or "edge" to repeat the outermost pixels, as a prepared set does.
        square: pad or crop to a square, which is then stretched, as a prepared set does.
        background: (R, G, B) behind transparent pixels, or "stored" for the colours that the file
            stores in them. If unknown, prediction uses the stored colours, and rendering uses
            white.
        finder: the config of the subject finder that cropped the training frames; None leaves the
            choice to ``detectors/auto``.
        crop_size: side in pixels at which the training crops were stored, if known. Crops for
            prediction get this size too, before they are resized to ``image_size``.
        subject: what the training crops showed, if known: the detector's ``classes``, and the
            user's ``choice`` by number or place. Cropping prefers such a subject, or else warns.
    """

    image_size: ImageSize
    fit: str = "stretch"
    crop: tuple[int, int, int, int] | None = None
    device: str = "cpu"
    dtype: torch.dtype = torch.float32
    frame_size: tuple[int, int] | None = None
    padding: str = "black"
    square: bool = False
    background: Colour | str | None = None
    finder: Mapping[str, Any] | None = field(default=None, hash=False)
    _warned: set[str] = field(default_factory=set, repr=False, compare=False)
    crop_size: int | None = None
    subject: Mapping[str, Any] | None = field(default=None, hash=False)

    @classmethod
    def from_record(cls, record: Mapping[str, Any]) -> Preprocess | None:
        """Read the ``preprocess`` section of a package; None if it has no ``image_size``."""
        if record["image_size"] is None:
            return None
        values: dict[str, Any] = {key: record[key] for key in RECORD_KEYS if record.get(key)}
        values |= {key: tuple(value) for key, value in values.items() if isinstance(value, list)}
        return cls(as_size(record["image_size"]), **values)

    def to_record(self) -> Framing:
        """Return what `from_record` reads: size, fit, and whatever is not the default."""
        plain = Preprocess(self.image_size)
        changed = [key for key in RECORD_KEYS if getattr(self, key) != getattr(plain, key)]
        values = {key: getattr(self, key) for key in ("image_size", "fit", *changed)}
        return {
            k: list(value) if isinstance(value, tuple) else value for k, value in values.items()
        }

    @property
    def background_colour(self) -> Colour | None:
        """The colour behind transparent pixels in a prediction; None for the stored colours."""
        return None if isinstance(self.background, str) else self.background

    @property
    def border(self) -> int:
        """OpenCV's border mode for `padding`."""
        return cv2.BORDER_REPLICATE if self.padding == "edge" else cv2.BORDER_CONSTANT

    def choose_finder(self, finder: Any, subject: object) -> Any:
        """Return ``finder`` if given; else the model's, or one that can select ``subject``."""
        if finder or subject is None or self.finder not in (None, {"type": "detectors/motion"}):
            return finder or self.finder
        return {"type": "detectors/tracked"} if names_class(subject) else None

    def choose_subject(self, subject: str | None) -> str | None:
        """Return what a finder is told: the user's ``subject``, and what the model has learned."""
        learned = self.subject or {}
        return add_learned(subject, learned.get("classes", ()), learned.get("choice", ""))

    def __call__(self, images: Any) -> PreprocessedImages:
        """Resize one image, or several.

        Args:
            images: one image or a list of images of any size, each a path (str or Path), a PIL
                image, or a uint8 array: (H, W, 3) RGB, or grey as (H, W) or (H, W, 1).

        Raises:
            ValueError: ``images`` is something else.
            OSError: a file cannot be read as an image.
        """
        is_single = (
            isinstance(images, (str, os.PathLike, Image.Image, bytes))
            or getattr(images, "ndim", 4) < 4
        )
        if not is_single and not isinstance(images, (Iterable, np.ndarray)):
            raise ValueError(f"{type(images).__name__} is not an image. Give {ACCEPTED_INPUTS}.")
        background = self.background_colour
        arrays = [_to_rgb_array(image, background) for image in ([images] if is_single else images)]
        if not arrays:
            raise ValueError("there are no images to prepare. Give at least one.")
        fitted = [self.fitted(image) for image in arrays]
        pixels = torch.from_numpy(np.stack([image for image, _ in fitted])).to(self.device)
        tensor = pixels.permute(0, 3, 1, 2).float() / 255
        return PreprocessedImages(tensor.to(self.dtype), np.stack([affine for _, affine in fitted]))

    def fitted(self, image: NDArray[np.uint8]) -> tuple[NDArray[np.uint8], NDArray[np.float64]]:
        """Resize one image (H, W, 3) to (h, w, 3), both uint8 RGB; also return its affine (2, 3).

        Raises:
            ValueError: the model's crop goes beyond this image.
        """
        window = self.window((image.shape[1], image.shape[0]))
        return fit_image(image, self.image_size, crop=window, border=self.border)

    def window(self, size: tuple[int, int]) -> Crop:
        """Return the (left, top, width, height) that the model sees of an image of (width, height).

        Raises:
            ValueError: the model's crop goes beyond such an image.
        """
        crop = None if self._is_cropped(size) else self.crop
        if crop is None and self.crop is not None and size != self.crop[2:]:
            message = "images of {size} pixels cannot hold the crop {crop}, and count as cropped."
            self._warn_once(Finding("taken_as_cropped", message, size=size, crop=self.crop))
        if crop is not None and self.frame_size and self.frame_size != size:
            message = (
                "the model's crop {crop} was chosen for frames of {trained[0]} x {trained[1]} "
                "pixels, and may miss the subject in these of {size[0]} x {size[1]}. Resize them "
                "to that size."
            )
            self._warn_once(
                Finding("other_frame_size", message, crop=crop, trained=self.frame_size, size=size)
            )
        check_crop(crop, size, "the model's preprocess.crop")
        aspect = 1.0 if self.square else aspect_of(self.image_size)
        return source_window(size, self.fit, crop, aspect)

    def _is_cropped(self, size: tuple[int, int]) -> bool:
        """Return whether an image cannot hold the crop, but has its proportions."""
        left, top, width, height = self.crop or (0, 0, 0, 0)
        is_too_small = left + width > size[0] or top + height > size[1]
        return is_too_small and width * size[1] == height * size[0]

    def to_batch(
        self, images: Images | PreprocessedImages | Tensor, *, check_range: bool = True
    ) -> Tensor:
        """Convert anything that :meth:`zoo.Model.predict` accepts to a batch of this size.

        Without ``check_range``, a tensor's values are not read, which would wait for its device.

        Shapes:
            N images, or (N, 3 or 1, H, W) in [0, 1] -> (N, 3, h, w)

        Raises:
            ValueError, OSError: the input is of another type, shape or range.
        """
        size = as_pair(self.image_size)
        if not isinstance(images, Tensor):
            batch = (images if isinstance(images, PreprocessedImages) else self(images)).images
            _check_batch(batch, size)
            return batch
        if images.dtype == torch.uint8:
            images = images / 255
        if images.ndim == 4 and images.shape[1] == 1:
            images = images.repeat(1, 3, 1, 1)
        if not torch.compiler.is_compiling():  # while compiling, its values are unknown
            _check_batch(images, size, any_size=True, check_range=check_range)
        if tuple(images.shape[2:]) == size:
            return images
        if not torch.compiler.is_compiling():
            self._check_stretch((images.shape[3], images.shape[2]))
        # as `fit_image` does: an axis is averaged if it shrinks, and otherwise interpolated
        reduced = min(images.shape[2], size[0]), min(images.shape[3], size[1])
        return interpolate(shrink(images.float(), reduced), size)

    def _check_stretch(self, size: tuple[int, int]) -> None:
        """Warn if a tensor of this (width, height) shows other pixels than an image would."""
        shown = source_window(
            size, self.fit, None, 1 if self.square else aspect_of(self.image_size)
        )
        is_whole_frame = self.crop is not None and size == self.frame_size
        if is_whole_frame or not np.allclose(shown[2:], size, rtol=MAX_ASPECT_ERROR):
            message = (
                "a tensor is only stretched to the model's size, but the training frames were "
                "{framing}. Give NumPy arrays, or use zoo.predict."
            )
            self._warn_once(
                Finding("stretched_tensor", message, framing=summarize(self.to_record()))
            )

    def _warn_once(self, finding: Finding) -> None:
        # a line on stderr, since a new Python warning would stop a program under -W error
        if finding not in self._warned:
            self._warned.add(str(finding))
            write_line(finding)


def _check_batch(
    images: Tensor, size: tuple[int, int], any_size: bool = False, check_range: bool = True
) -> None:
    """Check that a batch has the model's size, or any, and values in [0, 1] within a tolerance."""
    expected = f"(B, 3, {size[0]}, {size[1]}) floats in [0, 1]"
    actual = f"{tuple(images.shape)} {str(images.dtype).removeprefix('torch.')}"
    if not images.is_floating_point():
        advice = "Divide by 255, or give NumPy arrays (H, W, 3) uint8 of any size."
    elif images.ndim == 3 and len(images) in (1, 3):
        advice = "Add the batch axis: images[None]."
    elif images.ndim != 4 or images.shape[1] != 3:
        channels_last = images.ndim == 4 and images.shape[3] == 3
        permute = "Move the channels: images.permute(0, 3, 1, 2)."
        advice = permute if channels_last else f"Give {ACCEPTED_INPUTS}."
    elif not any_size and tuple(images.shape[2:]) != size:
        advice = "Use model.preprocess for images of any size."
    elif not images.numel():
        advice = "The batch is empty."
    else:
        if check_range:
            check_float_range(images.detach())
        return
    raise ValueError(f"predict takes {expected} as a tensor, not {actual}. {advice}")


def _to_rgb_array(image: Any, background: Colour | None = None) -> NDArray[np.uint8]:
    """Return one image as (H, W, 3) uint8 RGB."""
    if isinstance(image, (str, os.PathLike)):
        return read_on(os.fspath(image), background)
    if isinstance(image := decode_bytes(image), Image.Image):
        if background is not None and (rgba := to_rgba(image)) is not None:
            return blend(rgba, background)
        return np.asarray(ImageOps.exif_transpose(image).convert("RGB"))
    if isinstance(image, Tensor):
        image = image.detach().cpu().numpy()
    if not isinstance(image, np.ndarray):
        raise ValueError(f"{type(image).__name__} is not an image. Give {ACCEPTED_INPUTS}.")
    if background and image.dtype == np.uint8 and image.shape[2:] == (4,) and image.size:
        return blend(image, background)
    is_grey_or_rgb = image.ndim == 2 or image.shape[2:] in ((1,), (3,))
    if image.dtype == np.uint8 and is_grey_or_rgb and image.size:
        return expand_gray(image)
    if image.ndim == 3 and image.shape[2] == 4:
        advice = "Drop the alpha channel: image[..., :3]."
    elif image.dtype.kind == "f" and is_grey_or_rgb:
        advice = (
            "Convert it to 0 ... 255: (255 * image).round().astype(np.uint8), if it is in [0, 1]."
        )
    else:
        advice = "Pass tensors in [0, 1] of the model's own size directly to predict()."
    actual = f"{image.shape} {image.dtype}"
    raise ValueError(f"an image must be (H, W, 3) uint8 RGB, not {actual}. {advice}")
