"""What the commands ``animate``, ``swap``, ``edit`` and ``forecast`` need of a pipeline."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Protocol, runtime_checkable

if TYPE_CHECKING:  # registering a dataset must not import torch
    from torch import Tensor

    from registry.contract import Landmarks, Outputs

Driver = Callable[["Tensor"], "Landmarks"]  # the next frames (T, 3, S, S) -> their T poses


class Renders(Protocol):
    """A pipeline that draws a source image in other poses.

    A pose is a ``Landmarks``. Whatever else drives the picture, such as optical flow or the driving
    frame's pixels, travels in its ``extra``. As the ``image_pipeline`` of ``pipelines/forecast``,
    such a pipeline also draws forecasts.

    Attributes:
        working_size: side at which it finds poses, if it takes and draws sources of any size and
            shape. With None, the commands resize each picture to the config's ``image_size``.
        layer_names: those of ``mask``, ``foreground`` and ``background`` that it draws.
        driver: optional method ``(source, initial, adapt_scale) -> Driver``, called once for each
            video that ``animate`` follows. The function that it returns gets all frames in order,
            so it can remember earlier ones. ``source`` is (1, 3, H, W); ``initial`` is the frame
            (1, 3, S, S) that has the source's pose, or None if the poses are to be copied. By
            default, the landmarks of ``predict`` move relative to those of ``initial``. A pipeline
            with both this method and a ``working_size`` gets the frames at their own size.

    A pipeline whose ``predict`` takes crops, but which draws whole pictures, has two more methods.
    ``find_subject(pictures, where)`` returns the poses of whole pictures, and raises a ValueError
    that names ``where`` if one has no subject. ``retarget(pose, source_pose, found)`` returns the
    pose of another picture, which was ``found`` before any edit, as the source's subject would take
    it. If its ``renderer`` takes a ``source_pose``, it gets what ``find_subject`` has found. With
    layers, the ``extra`` of its landmarks has the subject's ``mask``, unless an ``image_pipeline``
    draws them. See ``pipelines/articulated`` and ``pipelines/heads``.
    """

    working_size: int | None = None
    layer_names: Sequence[str] = ()
    driver: Callable[[Tensor, Tensor | None, bool], Driver] | None = None

    @abstractmethod
    def predict(self, images: Tensor) -> Outputs:
        """(B, 3, H, W) in [0, 1] -> Outputs whose ``landmarks`` are the poses of the images."""

    @abstractmethod
    def renderer(self, source: Tensor) -> Callable[[Landmarks], Outputs]:
        """Encode images (B, 3, H, W) once, and return a function that draws them in given poses.

        That function takes B poses, or any number if B is 1. It returns Outputs with ``render``
        of the source's size in [0, 1], and with ``layers`` if there are ``layer_names``. If not
        every pose can be reached, ``motion.extra.joints`` (B, K, 2) are the landmarks as drawn.
        """


@runtime_checkable
class Forecasts(Protocol):
    """A pipeline that predicts the frames after as many as its ``frames`` says.

    One with a ``working_size`` also has ``iter_forecast``, as ``pipelines/forecast`` does.
    """

    @abstractmethod
    def forecast(self, frames: Tensor, steps: int) -> Tensor:
        """(B, T, 3, H, W) in [0, 1] -> (B, steps, 3, H, W)."""
