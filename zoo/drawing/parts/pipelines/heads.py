"""A pipeline of head crops, with a detector that lets it predict and draw in whole pictures."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import Any, ClassVar

import torch
from torch import Tensor, nn

from components.base_pipeline import RenderingPipeline, predict_with_grad
from components.ops.grid import at_least_float32
from components.rendering.animation import Rendering, as_renders, find_poses
from components.rendering.methods import find_layer_names
from components.training.fit_encoder import iter_fit_images
from registry.card_text import CardText
from registry.composition.wiring import Wiring
from registry.contract import Batch, Landmarks, Outputs, map_tensors, need
from registry.data.loader import RunCache
from registry.protocols import (
    Driver,
    Forecasts,
    InstanceDetector,
    MotionNetwork,
    OnlineTracker,
    Pipeline,
    Tracker,
)
from registry.roles import PIPELINES
from registry.signatures import find_method
from registry.thresholds import PredictThresholds
from zoo.drawing.heads import crops
from zoo.drawing.heads.driving import HeadDriver
from zoo.drawing.heads.following import HeadFollower
from zoo.drawing.heads.painting import Crop, limit_change, make_warper
from zoo.drawing.heads.second_look import look_again

NO_HEAD = (
    "no {noun} is found in {where}. It must be upright and look roughly ahead. If it is small or "
    "touches another, crop the picture around it."
)
NO_SUBJECT = "no subject is found in {where}. If it is small, crop the picture around it."
CARD_EXAMPLE = """\
image = np.zeros((120, 160, 3), np.uint8)  # yours: RGB, any size; or a list of images, or a path
tracks = zoo.predict(model, image)
tracks.xy  # (1, N, {count}, 2): frames, heads, landmarks, and x and y in pixels of the image
"""


@PIPELINES.register_module("pipelines/heads")
class Heads(RenderingPipeline):
    """Find the head -> cut its crop -> image_pipeline -> put what is drawn back into the picture.

    ``predict``, ``infer`` and ``forward`` are those of the image pipeline, so they take crops;
    ``zoo.predict`` cuts these with the detector. The methods that draw take whole pictures of any
    size, and change only the surroundings of the largest head.

    In a pose of a whole picture, ``xy`` is in that picture's coordinates, and ``extra`` has the
    crop's ``window`` (B, 2, 3). All other fields stay in the coordinates of the crop, and so do the
    ``motion`` and the ``drawn`` maps of a render.

    Args:
        image_pipeline: detects landmarks in square crops. It is the part that a config trains, on
            the crops that ``data.finder="model"`` cuts.
        instance_detector: frozen; finds these crops. A score of 0.5 or more is a head.
        image_size: side of the crops.
        motion: moves the picture's own pixels with the landmarks, as ``motions/landmark_spline``
            does. Without it, the image pipeline draws the crop.
        tta_flip_pairs: the pairs of landmarks that swap under mirroring. If given, ``predict`` and
            ``infer`` also use a mirrored view, with the head aligned to the prior's mean pose.
        tracker, predict_thresholds: as in ``pipelines/ensemble``.
        edges: pairs of landmarks that overlays join; by default, the image pipeline's limbs.

    Source: keypointgan sec 5.6; factorized fig 7; fomm sec 3.4
    Differs: the papers take and draw only crops
    """

    frozen_parts: ClassVar[tuple[str, ...]] = ("instance_detector", "motion")
    critic_parts = ()
    needs_own_crops = True
    draws_locally = True
    driven_by = "follower"
    exported_parts = ("detector",)
    card_text = CardText(
        summary="finds heads in photographs and clips, and draws one in the pose of another",
        commands=(
            "predict {} clip.mp4 --out results",
            "swap {} photo.jpg other.jpg --out swapped.png",
        ),
        cropped_subject="one head",
        example=CARD_EXAMPLE,
    )
    working_size: int

    def __init__(
        self,
        *,
        image_pipeline: Pipeline,
        instance_detector: InstanceDetector,
        image_size: int,
        motion: MotionNetwork | None = None,
        tta_flip_pairs: Sequence[Sequence[int]] | None = None,
        tracker: Tracker | OnlineTracker | None = None,
        predict_thresholds: Mapping[str, float | bool | Sequence[float] | None] | None = None,
        edges: Sequence[tuple[int, int]] = (),
    ) -> None:
        super().__init__()
        if motion is None and as_renders(image_pipeline) is None:
            raise ValueError("the image_pipeline does not draw. Set motions/landmark_spline.")
        if isinstance(image_pipeline, Forecasts) != isinstance(self, Forecasts):
            raise ValueError(
                "use pipelines/head_forecast if the image_pipeline forecasts, and pipelines/heads "
                "if it does not."
            )
        bottleneck = getattr(image_pipeline, "bottleneck", None)
        if tta_flip_pairs is not None and not hasattr(bottleneck, "centres"):
            raise ValueError("tta_flip_pairs needs bottlenecks/near_prior. Leave it out.")
        self.image_pipeline: Any = image_pipeline
        self.tta_flip_pairs = tta_flip_pairs
        self.instance_detector = instance_detector
        self.working_size = image_size
        self.motion = motion
        self.tracker = tracker
        self.edges = [(a, b) for a, b in edges]
        self.predict_thresholds = PredictThresholds.from_mapping(predict_thresholds)
        self.layer_names = find_layer_names(image_pipeline) if motion is None else ()
        self.fills = self.image_pipeline.fills
        self.infers = self.image_pipeline.infers

    @classmethod
    def adapt_card_text(cls, arguments: Mapping[str, Any]) -> CardText:
        """Return the card's text, which speaks of heads only if the detector names their kind."""
        text = cls.card_text
        if arguments["instance_detector"].get("noun"):
            return text
        fields = ("summary", "cropped_subject", "example")
        words: dict[str, Any] = {n: getattr(text, n).replace("head", "subject") for n in fields}
        return replace(text, **words)

    @staticmethod
    def connect_parts(wiring: Wiring) -> None:
        """Let the image pipeline work out the sizes of its parts."""
        Wiring(wiring.draft, wiring.key("image_pipeline")).connect()

    @property
    def trained_pipeline(self) -> Any:
        """The image pipeline, which is all that a training step runs."""
        return self.image_pipeline

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the groups of the image pipeline."""
        return dict(self.image_pipeline.parameter_groups())

    def prepare(self, dataset: Any, cache: RunCache) -> Any:
        """Let the image pipeline prepare for crops, whose foreground the detector may know."""
        find_masks = find_method(self.instance_detector, "find_masks")
        encoder = getattr(self.image_pipeline, "encoder", None)
        if find_masks and (learn_masks := find_method(encoder, "learn_masks")):
            images = iter_fit_images(dataset, cache, next(self.parameters()).device)
            learn_masks((batch, find_masks(batch)) for batch in images)
        return self.image_pipeline.prepare(dataset, cache)

    def limbs(self) -> list[tuple[int, int]]:
        """Return the pairs of landmarks that are joined."""
        return list(self.edges or self.image_pipeline.limbs())

    def forward(self, batch: Batch) -> Outputs:
        """Return the image pipeline's outputs for a batch of crops."""
        return self.image_pipeline(batch)

    def infer(self, batch: Batch) -> Outputs:
        """Return what the image pipeline infers from a batch of crops."""
        outputs: Outputs = self.image_pipeline.infer(batch)
        return outputs if batch.driving is None else self._correct(outputs, batch.driving)

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Detect the landmarks of crops, as the image pipeline does.

        Shapes:
            (B, 3, S, S) in [0, 1] -> Outputs with landmarks
        """
        return self._correct(predict_with_grad(self.image_pipeline, images), images)

    def find_landmarks(self, images: Tensor) -> Landmarks:
        """Return the landmarks of crops (B, 3, S, S), with gradients."""
        outputs = predict_with_grad(self.image_pipeline, images)
        return need(self._correct(outputs, images), "landmarks")

    def _correct(self, outputs: Outputs, images: Tensor) -> Outputs:
        """Return the outputs after test-time augmentation, if ``tta_flip_pairs`` is set."""
        if self.tta_flip_pairs is None:
            return outputs

        def look(crops: Tensor) -> Tensor:
            xy: Tensor = need(predict_with_grad(self.image_pipeline, crops), "landmarks").xy
            return xy

        pose = need(outputs, "landmarks")
        usual = self.image_pipeline.bottleneck.centres
        xy = look_again(look, images, pose.xy, usual, self.tta_flip_pairs)
        return replace(outputs, landmarks=replace(pose, xy=xy))

    @torch.no_grad()
    def find_subject(
        self, pictures: Tensor, where: str = "the picture", box: Sequence[int] | None = None
    ) -> Landmarks:
        """Return the pose of the largest head in each whole picture (B, 3, H, W).

        With a ``box`` (left, top, width, height) in pixels, the head's centre must lie in it.

        Raises:
            ValueError: one of them shows no head; the message calls it ``where``.
        """
        boxes = self._find_boxes(pictures, where, box)
        return crops.concatenate(self._look(pictures.unbind(), boxes))

    def _find_boxes(
        self, pictures: Tensor, where: str, box: Sequence[int] | None
    ) -> list[crops.Box]:
        found = crops.find_heads(self.instance_detector, pictures)
        found = [crops.select_within(heads, box) for heads in found]
        if not all(map(len, found)):
            noun = getattr(self.instance_detector, "noun", None)
            where = where if box is None else f"the box of {where}"
            raise ValueError((NO_HEAD if noun else NO_SUBJECT).format(noun=noun, where=where))
        return [crops.to_box(heads[0]) for heads in found]

    def _look(self, pictures: Sequence[Tensor], boxes: Sequence[crops.Box]) -> list[Landmarks]:
        """Return the poses in one box of each picture (3, H, W), from one pass of the network."""
        seen = [crops.cut(each[None], box, self.working_size) for each, box in zip(pictures, boxes)]
        poses = _split(find_poses(self, torch.cat(seen)))
        windows = map(crops.to_window, boxes, pictures)
        return list(map(crops.to_picture, poses, windows))

    def retarget(
        self, pose: Landmarks, source_pose: Landmarks, found: Landmarks | None = None
    ) -> Landmarks:
        """Retarget one pose from `find_subject` to the position and size of ``source_pose``.

        If ``pose`` has been edited, ``found`` is the pose before the edit, so that the unedited
        points stay still. With a ``motion``, a pose that differs much from the source's is applied
        only in part.

        Raises:
            ValueError: a pose is not from `find_subject`.
        """
        xy, unedited, own = (crops.to_crop(each).xy for each in (pose, found or pose, source_pose))
        xy = crops.align(xy, unedited, own)
        if self.motion is not None:
            unedited = crops.align(unedited, unedited, own)
            xy = xy - unedited + limit_change(unedited[0], own[0])
        return crops.to_picture(replace(pose, xy=xy), source_pose.extra["window"][0])

    @torch.no_grad()
    def reconstruct(self, source: Tensor, driving: Tensor) -> Tensor:
        """Draw each head in the pose of another picture's, in its own place and size.

        Shapes:
            (B or 1, 3, H, W), (B or 1, 3, h, w) -> (B, 3, H, W)
        """
        own, others = self.find_subject(source), self.find_subject(driving, "the driving picture")
        count = max(len(source), len(driving))
        pairs = (_split(poses) * (count // len(poses.xy)) for poses in (others, own))
        poses = crops.concatenate(list(map(self.retarget, *pairs)))
        return need(self.renderer(source, own)(poses), "render")

    @torch.no_grad()
    def driver(
        self,
        source: Tensor,
        initial: Tensor | None,
        adapt_scale: bool,
        source_pose: Landmarks | None = None,
        box: Sequence[int] | None = None,
        initial_pose: Landmarks | None = None,
    ) -> Driver:
        """Return a function from a clip's frames to the poses of the source; see ``Renders``.

        ``source_pose`` is the result of `find_subject` for ``source``, and ``initial_pose`` is the
        result of a `follower` for ``initial``. ``box`` chooses the clip's head. A frame without
        that head keeps the last pose, with one warning.
        """
        if initial is not None and initial_pose is None:
            [initial_pose] = self.follower(box)(initial)
        drive = HeadDriver(
            self.follower(box),
            source_pose or self.find_subject(source),
            initial_pose,
            is_relative=initial is not None,
            adapt_scale=adapt_scale,
            limit=self.motion is not None,
        )
        return lambda frames: drive(frames)  # a loaded model sets its mode only for a function

    def follower(self, box: Sequence[int] | None = None) -> HeadFollower:
        """Return a function from a clip's next frames to the poses of one head in them.

        The head is the largest in the first frame, or the one whose centre lies in ``box`` there.
        """
        return HeadFollower(self.instance_detector, self._look, box)

    @torch.no_grad()
    def renderer(
        self, source: Tensor, source_pose: Landmarks | None = None
    ) -> Callable[[Landmarks], Outputs]:
        """Return a function that draws whole pictures in poses.

        ``source_pose`` is the result of `find_subject` for ``source``, at any resolution.

        Shapes:
            (B, 3, H, W) -> function of Landmarks of B poses, or of any number if B = 1, to Outputs
            with render (B, 3, H, W), and with the crop's ``window`` (B, 2, 3) in ``extra``

        Raises:
            ValueError: a picture shows no head.
        """
        own = source_pose or self.find_subject(source)
        painters = list(map(self._make_painter, at_least_float32(source).split(1), _split(own)))

        @torch.no_grad()
        def draw(poses: Landmarks) -> Outputs:
            shares = [poses] if len(painters) == 1 else _split(poses)
            drawn = [paint(share) for paint, share in zip(painters, shares, strict=True)]
            extra = {"window": own.extra["window"].expand(len(poses.xy), 2, 3)}
            return replace(crops.concatenate(drawn), landmarks=poses, extra=extra)

        return draw

    def _make_painter(self, picture: Tensor, pose: Landmarks) -> Callable[[Landmarks], Outputs]:
        if self.motion is not None:
            return make_warper(self.motion, picture, pose)
        window = pose.extra["window"][0]
        pipeline = Rendering(self.image_pipeline)
        box = crops.to_box(crops.to_head(window, picture.shape[:-3:-1]))
        crop = Crop(pipeline, picture, box, self.working_size)
        render = pipeline.renderer(crop.image)
        return lambda poses: crop.paste(render(crops.to_crop(poses, window)))


def _split(poses: Landmarks) -> list[Landmarks]:
    return [map_tensors(poses, itemgetter(slice(row, row + 1))) for row in range(len(poses.xy))]
