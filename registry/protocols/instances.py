"""Protocols of the parts that find subjects in whole frames, and follow them through time."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any, ClassVar, Protocol

from registry.protocols.networks import Encoder, Network
from registry.thresholds import DEFAULT_THRESHOLDS, PredictThresholds

if TYPE_CHECKING:  # registering a dataset must not import torch or NumPy
    import numpy as np
    from numpy.typing import NDArray
    from torch import Tensor

    from registry.contract import Landmarks, Outputs
    from registry.instances import Detections, Identities, Instances
    from registry.subjects import Subjects


class InstanceDetector(Network, Protocol):
    """Finds a square crop around each animal in whole frames; it is an ``nn.Module``.

    A detector with trainable parameters also has ``forward(batch) -> Outputs``, whose result the
    losses of its training config read (see ``configs/instance_detector.py``).

    Attributes:
        single: whether a frame is expected to show only one animal, unless the user gives a number.
        fills: fields of Outputs that ``forward`` fills, such as ``extra.center_logits``.
        resolves_contacts: whether it and the pose network have learned to part animals that touch.
            Each of several poses is then guided by the frame before, and a point that two share is
            given to one of them.
        any_size: whether it is meant for other cameras than those of its training, so that all
            sizes of animals are tried without a preference.
        crop_sides: the least, typical and largest side of a crop in the training frames, in
            pixels; None if unknown. With them, the size of the animals is measured more finely.
        input_side: the side to which it resizes a typical crop, in pixels; None if it has none.
            ``distill`` trains a detector further if it has both, takes ``crop_sides`` and
            ``single`` as arguments, and fills ``extra.center_logits`` and ``extra.log_sides``.

    A detector of heads also has a ``noun``, such as "face" or "cat", for messages.
    """

    single: bool = False
    fills: tuple[str, ...] = ()
    resolves_contacts: bool = False
    any_size: bool = False
    crop_sides: tuple[float, float, float] | None = None
    input_side: float | None = None

    @abstractmethod
    def find_instances(
        self, frames: Sequence[NDArray[np.uint8]], min_score: float, zoom: float
    ) -> list[Detections]:
        """Return the instances of each frame. Several threads may call this at the same time.

        Args:
            frames: uint8 RGB images (H, W, 3), which may differ in size.
            min_score: instances with a lower score are left out.
            zoom: how many times as large the animals are as in the training frames.
        """


class FaceFinder(Network, Protocol):
    """Finds faces for ``pipelines/portrait``; it is an ``nn.Module`` among the detectors."""

    @abstractmethod
    def start(self, encoder: Encoder, min_score: float) -> Callable[[Tensor], Iterable[Landmarks]]:
        """Return a function from an image (1, 3, H, W) in [0, 1] to its faces, the clearest first.

        A face has ``xy`` (1, 7, 2) in normalized coordinates: the person's right and left eye, the
        tip of the nose, the right and left corner of the mouth, its middle, and the chin. It may
        have a ``score`` (1, 7). A generator spares the faces that nobody asks for.

        Args:
            encoder: the pipeline's pretrained encoder, which a finder may use or ignore.
            min_score: faces with a lower score are left out.
        """


class Tracker(Protocol):
    """Says which individual each instance of a video is, with the whole recording in view.

    A tracker implements this protocol, :class:`OnlineTracker`, or both. It keeps no state between
    calls. It is not called where a frame has at most one individual, or for unordered images.

    Attributes:
        fetches_weights: as for a network; a tracker with weights is an ``nn.Module``.
        uses_appearance: whether ``track`` is to be given ``Instances.appearance``.
        uses_anchors: whether ``track`` obeys ``Instances.anchors``.
    """

    fetches_weights: ClassVar[bool] = False
    uses_appearance: ClassVar[bool] = False
    uses_anchors: ClassVar[bool] = False

    @abstractmethod
    def track(self, instances: Instances, num_individuals: int | None) -> Identities:
        """Return the identities of all instances of a recording.

        Args:
            instances: the poses of all frames.
            num_individuals: the most animals that a frame shows, if that is known. No frame then
                has more instances, and the individuals must be numbered below it.
        """


class OnlineTracker(Protocol):
    """Says which individual each instance is, one frame at a time and without looking ahead.

    ``zoo.LivePredictor`` needs this protocol. ``zoo.predict`` uses it if there is no ``track``.
    """

    @abstractmethod
    def start(self, num_individuals: int | None) -> Callable[[Instances], NDArray[np.int64]]:
        """Begin a recording, and return a function that holds the state of its tracking.

        That function is given the M instances of each frame in turn, also if M is 0. It returns
        their individuals (M,), as in :class:`registry.instances.Identities`.

        Args:
            num_individuals: as for :meth:`Tracker.track`.
        """


class TopDownModel(Network, Protocol):
    """What ``zoo.predict``, ``annotate`` and ``distill`` read of a pipeline that finds keypoints.

    A top-down model detects the animals first, and then finds the keypoints in a crop of each.
    ``pipelines/ensemble`` is one. Any pipeline may set any of these attributes, and a
    :class:`zoo.Model` has the defaults of the others.

    Attributes:
        instance_detector: finds the animals in whole frames. Without one, each frame is one crop.
        needs_own_crops: whether only the crops of that detector suit the network. The commands then
            refuse other finders and prepared sets.
        follows_mask: whether it finds its one subject without a detector, as a student does. The
            ``extra`` of its landmarks then has a ``mask`` (B, 1, S, S) and a ``presence`` (B,),
            both probabilities, and the mask of each frame places the window of the next. It also
            needs the attributes ``window_scale``, ``area_scale`` and ``smallest_window`` of
            ``pipelines/student``.
        searches_images: whether ``predict`` itself looks for the subject in a whole picture.
        min_rating: above 0, a model without a detector finds its one subject by its own points.
            The better half of their scores must have this mean. It then needs ``usual_pose``.
        usual_pose: (K, 3), the mean x and y of each keypoint in the training crops, in [-1, 1], and
            the inverse of their variance.
        tracker: follows several animals through a video; None means ``trackers/appearance``.
        min_mean_score: a recording with a lower mean score needs labels; None if its scores do not
            tell that.
        calibrated: whether a score is the probability that its keypoint is right.
        needs_calibration: whether a recipe fits its argument ``calibration`` to labelled crops, as
            for ``pipelines/ensemble``.
        decode_over_time: whether the points of a video are chosen among the peaks of
            ``landmarks.prob``, such that they move smoothly.
        tta_rotations: the most passes through its network that one crop takes.
        predict_options: the keyword arguments that ``predict`` takes, of these three. ``guides``
            (B, K, 2) in [-1, 1] are the expected keypoints. Above ``tta_skip_confidence``, it may
            skip test-time augmentation. With ``quick``, it may be rough, since its scores only
            compare crops.
        tta_skip_confidence: its own default for that argument, which then also applies to videos.
        predict_thresholds: the settings of the stages around its networks. If the pipeline takes a
            mapping as an argument of this name, its packages store all of the values.
    """

    instance_detector: InstanceDetector | None = None
    needs_own_crops: bool = False
    follows_mask: bool = False
    searches_images: bool = False
    min_rating: float = 0.0
    usual_pose: Tensor | None = None
    tracker: Tracker | OnlineTracker | None = None
    min_mean_score: float | None = None
    calibrated: bool = False
    needs_calibration: bool = False
    decode_over_time: bool = False
    tta_rotations: int = 1
    predict_options: frozenset[str] = frozenset()
    tta_skip_confidence: float | None = None
    predict_thresholds: PredictThresholds = DEFAULT_THRESHOLDS

    @abstractmethod
    def predict(self, images: Tensor) -> Outputs:
        """Crops (B, 3, S, S) in [0, 1] -> Outputs with ``landmarks``."""


class SubjectFinder(Protocol):
    """Finds the subject for ``prepare video``, ``predict --crop`` and ``animate --crop``.

    It is among the detectors, and need not be an ``nn.Module``. Building it should be quick, so
    load any weights when they are first needed. With ``follows_selection = True``, it reads all of
    ``recording.selection`` itself; otherwise it is asked once for each subject that has a prompt.

    Attributes:
        fetches_weights: as for a network.
        follows_prompt: whether it reads ``recording.prompt``; otherwise a prompt is refused.
    """

    fetches_weights: ClassVar[bool] = False
    follows_prompt: ClassVar[bool] = False

    @abstractmethod
    def find(self, recording: Any, /) -> Subjects:
        """Return the subjects of a recording.

        Args:
            recording: a ``components.data.media.recording.Recording`` of at least one frame. Each
                iteration over it yields its ``num_frames`` frames (H, W, 3) uint8 RGB, which play
                at ``fps``. In a region, they show only that region.

        Raises:
            ValueError: the recording does not suit the finder; the message says why.
        """
