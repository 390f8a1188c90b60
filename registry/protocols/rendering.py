"""What the commands ``animate``, ``swap``, ``edit`` and ``forecast`` need of a pipeline."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Literal, Protocol, runtime_checkable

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


class FindsSubject(Protocol):
    """A pipeline whose ``predict`` takes crops, but which finds and draws them in whole pictures.

    It also implements :class:`Renders`, with a ``working_size``. If its ``renderer`` takes a
    ``source_pose``, it gets what ``find_subject`` has found. With layers, the ``extra`` of its
    landmarks has the subject's ``mask``, unless an ``image_pipeline`` draws them.
    ``pipelines/articulated`` and ``pipelines/heads`` are examples. A :class:`zoo.Model` has the
    defaults of these attributes.

    Attributes:
        draws_locally: whether it changes only the surroundings of its subject. It then gets each
            picture whole and at full size, and the user's ``box`` only chooses the subject:
            ``find_subject`` and ``iter_predictions`` take that as an argument, beside ``where``.
        draws_opacity: whether its ``renderer`` takes a picture's opacity as a fourth channel.
        driven_by: how ``animate`` turns a clip into poses.

            - ``driver``: as :class:`Renders` describes.
            - ``follower``: ``follower(box)`` returns a function from a clip's next frames to the
              poses of one subject, with None where it is lost and the crop's ``window`` in their
              ``extra``. ``driver`` also takes ``source_pose``, ``box`` and ``initial_pose``.
            - ``joints``: the joints of the whole clip are predicted first, and then retargeted to
              the picture. Its poses are those of ``pipelines/articulated``.
            - ``face``: the face that speaks is chosen first, with ``make_face_search``,
              ``make_face_tracker`` and ``make_face_driver`` of ``pipelines/portrait``. This needs
              no ``find_subject``.
    """

    draws_locally: bool = False
    draws_opacity: bool = False
    driven_by: Literal["driver", "follower", "joints", "face"] = "driver"

    @abstractmethod
    def find_subject(self, pictures: Tensor, where: str) -> Landmarks:
        """Return the pose of the main subject of each picture (B, 3, H, W), in its coordinates.

        Raises:
            ValueError: a picture has no subject; the message calls it ``where``.
        """

    @abstractmethod
    def retarget(self, pose: Landmarks, source_pose: Landmarks, found: Landmarks) -> Landmarks:
        """Return the pose of another picture as the subject of the source would take it.

        Args:
            pose: of the other picture, perhaps with moved points.
            source_pose: that of the source.
            found: ``pose`` as it was before any point was moved.
        """


@runtime_checkable
class Forecasts(Protocol):
    """A pipeline that predicts the frames after as many as its ``frames`` says.

    One with a ``working_size`` also has ``iter_forecast``, as ``pipelines/forecast`` does.

    One that sees a span of time at any frame rate has ``choose_frames(fps)``, which returns the
    stride between its frames, and the least and the most frames that it needs. Its
    ``iter_predictions`` then takes ``fps``, ``stride``, ``times`` and ``read_earlier``, as that of
    ``pipelines/pose_forecast`` does.
    """

    @abstractmethod
    def forecast(self, frames: Tensor, steps: int) -> Tensor:
        """(B, T, 3, H, W) in [0, 1] -> (B, steps, 3, H, W)."""
