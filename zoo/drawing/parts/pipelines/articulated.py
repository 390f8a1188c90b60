"""A person as joints, cut-out body parts and a background, which can be drawn in other poses."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import ClassVar

import torch
from torch import Tensor

from components.base_pipeline import RenderingPipeline
from components.ops.grid import at_least_float32
from components.ops.image import windows
from components.ops.stats.calibration import UNCALIBRATED, calibrated_logits, mass_around
from registry.card_text import CardText
from registry.contract import Batch, Landmarks, Outputs, Pose, as_encoding, need, nested
from registry.findings import Finding, warn
from registry.protocols import (
    AppearanceEncoder,
    Bottleneck,
    Compositor,
    Driver,
    Encoder,
    InstanceDetector,
    MotionDecoder,
    MotionNetwork,
)
from registry.roles import PIPELINES
from registry.thresholds import PredictThresholds
from zoo.drawing.bodies.completion import complete_pose
from zoo.drawing.bodies.driving import ClipDriver, ClipJoints, join_poses, retarget_clip
from zoo.drawing.bodies.finding import PersonFinder
from zoo.drawing.bodies.geometry import trust_moved
from zoo.drawing.bodies.limits import find_covered_arms, find_limits
from zoo.drawing.bodies.painting import Painter
from zoo.drawing.bodies.part_maps import find_parts
from zoo.drawing.bodies.untangling import raise_head, separate_pairs

# Keys in a pose's extra that belong to its own picture, and are not transferred.
MASKS = ("parts", "shapes")
LEARNED = (*MASKS, "depths", "inside", "facing")
DRAWN = ("render", "motion", "source_landmarks")
NOBODY = (
    "no person is found in {where}. Give a picture in which the head, the shoulders and the arms "
    "of one are clear; a box around the person helps."
)


@PIPELINES.register_module("pipelines/articulated")
class Articulated(RenderingPipeline):
    """Find the joints -> cut the source into body parts -> move each -> put them on its background.

    ``predict`` takes square crops around a person, as ``pipelines/ensemble`` does, and
    ``zoo.predict`` cuts these with the detector. The methods that draw take whole pictures of any
    size, and find the main person in each, or warn. What does not move keeps its pixels.

    The landmarks are the 14 joints of Leeds Sports Pose and the middle of the head. A joint outside
    the picture has the lowest score. The landmarks' ``extra`` has each joint's ``confidence`` (B,
    15), which may be high even outside the picture, the person's ``mask`` (B, 1, H/2, W/2), and the
    outputs of ``encoders/body_parts``. It also has ``hands`` (B, 2, 2), the offset from each wrist
    to the middle of its hand, in metres along and across the forearm, and ``areas`` (B, P), the
    visible area of each part in square metres. From a driving picture, only the directions and the
    foreshortening of the bones are transferred.

    Args:
        encoder: maps a crop to logits of the 14 joints, and to features. It is not trained.
        bottleneck: maps these logits to joints with their heatmaps.
        part_encoder: such as ``encoders/body_parts``.
        motion: such as ``motions/body_parts``.
        decoder: such as ``decoders/cutouts``, whose ``encode`` takes the parts.
        compositor: takes a foreground with an opacity, and the person's mask as the drawn maps.
        instance_detector: finds people in whole pictures. It is not trained.
        image_size: side of the crops.
        calibration, min_mean_score, predict_thresholds, edges: as in ``pipelines/ensemble``.

    Shapes:
        Batch with driving (B, 3, H, W), a crop -> Outputs with landmarks, and in ``extra`` what
        ``losses/body_parts`` reads. If the source is another crop, also with render and layers.

    Source: none. It separates what the factorized paper does, in the way of Balakrishnan et al.,
        Synthesizing Images of Humans in Unseen Poses (2018)
    """

    connect_parts = None
    frozen_parts: ClassVar[tuple[str, ...]] = ("encoder", "instance_detector")
    critic_parts = ()
    main_group = "parts"
    layer_names = ("mask", "foreground", "background")
    decode_over_time = True
    draws_opacity = True
    driven_by = "joints"
    exported_parts = ("detector",)
    card_text = CardText(
        summary=(
            "draws the person of a photograph in the poses of a clip. It also tracks the joints "
            "of people"
        ),
        commands=(
            "animate {} photo.jpg clip.mp4 --out moved.mp4",
            "predict {} clip.mp4 --out results",
        ),
        cropped_subject="one person",
    )
    # These stages have no weights of their own, and improve from release to release.
    unverified_stages = ("render", "layers", "motion", "forecast")
    working_size: int

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        part_encoder: AppearanceEncoder,
        motion: MotionNetwork,
        decoder: MotionDecoder,
        compositor: Compositor,
        instance_detector: InstanceDetector | None = None,
        image_size: int = 256,
        calibration: tuple[float, float, float] = UNCALIBRATED,
        min_mean_score: float = 0.0,
        predict_thresholds: Mapping[str, float | bool | Sequence[float] | None] | None = None,
        edges: Sequence[tuple[int, int]] = (),
    ) -> None:
        super().__init__()
        if compositor.in_channels != 4:
            raise ValueError("the compositor must take an opacity, as compositors/inpaint does.")
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.part_encoder = part_encoder
        self.motion = motion
        self.decoder = decoder
        self.compositor = compositor
        self.instance_detector = instance_detector
        self.working_size = image_size
        self.calibration = calibration
        self.min_mean_score = min_mean_score
        self.predict_thresholds = PredictThresholds.from_mapping(predict_thresholds)
        self.edges = [(a, b) for a, b in edges]
        found = {"landmarks", "landmarks.score", "landmarks.prob"}
        self.infers = frozenset({*found, *DRAWN, *nested("layers", compositor)})
        self.fills = self.infers | {f"extra.{name}" for name in LEARNED}

    @property
    def calibrated(self) -> bool:
        """Whether the scores were calibrated on held-out labels."""
        return tuple(self.calibration) != UNCALIBRATED

    def limbs(self) -> list[tuple[int, int]]:
        """Return the pairs of joints that are joined."""
        return list(self.edges)

    def forward(self, batch: Batch) -> Outputs:
        """Find the pose of the driving crop, and draw the source in it."""
        driving = need(batch, "driving")
        pose = self.find_landmarks(driving)
        learned = {name: pose.extra[name] for name in LEARNED}
        if batch.source is None or batch.source is driving:
            return Outputs(landmarks=pose, extra=learned)
        return replace(self._draw_crops(batch.source, pose), extra=learned)

    @torch.no_grad()
    def infer(self, batch: Batch) -> Outputs:
        """Return the driving crop's pose, and any source crop rendered in that pose."""
        pose = self.find_landmarks(need(batch, "driving"))
        if batch.source is None:
            return Outputs(landmarks=pose)
        return self._draw_crops(batch.source, pose, is_own=batch.source is batch.driving)

    def _draw_crops(self, source: Tensor, pose: Landmarks, is_own: bool = False) -> Outputs:
        own = pose if is_own else self.find_landmarks(source)
        whole = windows.square(0, 0, 1, own.xy).expand(len(source), 2, 3)
        render = self._make_renderer(source, replace(own, extra={**own.extra, "window": whole}))
        return replace(render(pose), source_landmarks=own)

    def find_landmarks(self, images: Tensor) -> Landmarks:
        """Return the poses of crops (B, 3, S, S) in [0, 1]."""
        return self._find_pose(images)

    def _find_pose(self, images: Tensor, is_drawn: bool = False) -> Landmarks:
        encoding = as_encoding(self.encoder(images))
        joints = self.bottleneck(at_least_float32(need(encoding, "maps")).contiguous())
        with torch.no_grad(), torch.autocast(images.device.type, enabled=False):
            mass = mass_around(prob := need(joints, "prob"), joints.xy)
            score = calibrated_logits(mass, mass.new_tensor(self.calibration)).sigmoid()
            xy = separate_pairs(joints.xy, prob) if is_drawn else joints.xy
            correction = raise_head(xy, prob, score) - joints.xy
        joints = replace(joints, xy=joints.xy + correction, score=score)
        pose = Pose(encoding=encoding, landmarks=joints, drawn=prob)
        parts = self.part_encoder(images, pose)
        with torch.autocast(images.device.type, enabled=False):
            return complete_pose(pose.landmarks, {"parts": need(parts, "maps"), **parts.extra})

    @torch.no_grad()
    def find_subject(self, pictures: Tensor, where: str = "the picture") -> Landmarks:
        """Return the pose of the main person in each whole picture (B, 3, H, W).

        Raises:
            ValueError: one of them shows nobody; the message calls it ``where``.
        """
        found = map(self._make_finder().find, pictures.split(1))
        poses = [pose for pose in found if pose is not None]
        if len(poses) < len(pictures):
            raise ValueError(NOBODY.format(where=where))
        return join_poses(poses)

    def _find_or_warn(self, pictures: Tensor) -> Landmarks:
        """Like `find_subject`, but if no person is found, warn and treat the picture as a crop."""
        finder = self._make_finder()
        poses = []
        for picture in pictures.split(1):
            if (pose := finder.find(picture)) is None:
                warn(Finding("no_person", NOBODY, where="the picture"), stacklevel=3)
            poses.append(finder.look_at_whole(picture) if pose is None else pose)
        return join_poses(poses)

    def retarget(
        self, pose: Landmarks, source_pose: Landmarks, found: Landmarks | None = None
    ) -> Landmarks:
        """Retarget one pose from `find_subject` to the person of ``source_pose``.

        If the joints of ``pose`` have been edited, ``found`` is the pose before the edit.

        Raises:
            ValueError: a pose is not from `find_subject`.
        """
        if not all("half_size" in each.extra for each in (pose, source_pose)):
            raise ValueError("retarget takes poses of whole pictures. Get them from find_subject.")
        return retarget_clip(source_pose, ClipJoints.of_poses(trust_moved(pose, found or pose)))

    @torch.no_grad()
    def reconstruct(self, source: Tensor, driving: Tensor) -> Tensor:
        """Draw each person in the pose of another picture, in their own place and size.

        Shapes:
            (B or 1, 3, H, W), (B or 1, 3, h, w) -> (B, 3, H, W)
        """
        count = max(len(source), len(driving))
        pairs = zip(*(each.expand(count, -1, -1, -1) for each in (source, driving)))
        return torch.cat([self.transfer(one, other[None], other) for one, other in pairs])

    @torch.no_grad()
    def driver(self, source: Tensor, initial: Tensor | None, adapt_scale: bool) -> Driver:
        """Return a function from a clip's frames to the poses of the source; see ``Renders``.

        The bones always take the directions of the clip's bones. If ``initial`` is given, the
        person keeps their position and size, regardless of ``adapt_scale``. ``zoo.animate`` finds
        steadier joints, since it sees the whole clip first.
        """
        drive = ClipDriver(self._make_finder(), self._find_or_warn(source), initial is None)
        return lambda frames: drive(frames)  # a loaded model sets its mode only for a function

    @torch.no_grad()
    def renderer(
        self, source: Tensor, source_pose: Landmarks | None = None
    ) -> Callable[[Landmarks], Outputs]:
        """Return a function that draws whole pictures in poses, and warns once of each limit.

        ``source_pose`` is the result of `find_subject` for ``source``, at any resolution. A fourth
        channel of ``source`` is the opacity of pictures composited on white, and adds
        ``render_opacity`` and ``background_opacity`` to the outputs' ``extra``. The ``findings`` in
        ``extra`` list all limits that the poses reach, including those that were already warned of.

        Shapes:
            (B, 3 or 4, H, W) -> function from Landmarks of B poses, or any number if B = 1, to
            Outputs
        """
        source_pose = source_pose or self._find_or_warn(source[:, :3])
        told = set()
        render = self._make_renderer(source, source_pose)

        @torch.no_grad()
        def draw(pose: Landmarks) -> Outputs:
            is_edit = "scale" not in pose.extra  # the arms of a clip may well pass behind the body
            outputs = render(trust_moved(pose, source_pose) if is_edit else pose)
            findings = [*find_limits(source_pose, pose)]
            if is_edit and "joints" in (drawn := need(outputs, "motion").extra):
                findings += find_covered_arms(source_pose.xy, drawn["joints"], drawn["depths"])
            for finding in findings:
                if finding.code not in told:
                    told.add(finding.code)
                    warn(finding, stacklevel=2)
            return replace(outputs, extra={**outputs.extra, "findings": tuple(findings)})

        return draw

    def _make_finder(self) -> PersonFinder:
        look = partial(self._find_pose, is_drawn=True)
        return PersonFinder(look, self.instance_detector, self.working_size)

    def _make_renderer(
        self, source: Tensor, pose: Landmarks, reveal: Callable[[Tensor], Tensor] | None = None
    ) -> Callable[[Landmarks], Outputs]:
        """Return a function that draws; ``reveal`` maps the guessed background to a better one."""
        source = at_least_float32(source)
        opacity = source[:, 3:] if source.shape[1] == 4 else None
        parts = find_parts(source[:, :3], pose, opacity, adds_things=not self.training)
        return Painter(self, source, pose, parts, reveal)
