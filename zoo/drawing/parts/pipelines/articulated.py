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

MASKS = ("parts", "shapes")  # in the extra of a pose; they are its picture's, and do not pass on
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

    The landmarks are the 14 joints of Leeds Sports Pose and the middle of the head. One that lies
    outside the picture has the lowest score. Their ``extra`` has each one's ``confidence`` (B, 15),
    which may be high for such a joint, the person's ``mask`` (B, 1, H/2, W/2), and what
    ``encoders/body_parts`` gives. It also has ``hands`` (B, 2, 2), from each wrist to the middle of
    its hand, in metres along and across the forearm, and ``areas`` (B, P), the square metres that
    each part shows. Of a driving picture, only the directions and the foreshortening of the bones
    reach the result.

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
    # No weights of its own decide these, and they improve from release to release.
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
        self.encoder, self.bottleneck, self.part_encoder = encoder, bottleneck, part_encoder
        self.motion, self.decoder, self.compositor = motion, decoder, compositor
        self.instance_detector, self.working_size = instance_detector, image_size
        self.calibration, self.min_mean_score = calibration, min_mean_score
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
        """Return the pose of the driving crop, and the source crop in it if there is one."""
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
        """Do what `find_subject` does, but take a picture without a person for a crop of one."""
        finder, poses = self._make_finder(), []
        for picture in pictures.split(1):
            if (pose := finder.find(picture)) is None:
                warn(Finding("no_person", NOBODY, where="the picture"), stacklevel=3)
            poses.append(finder.look_at_whole(picture) if pose is None else pose)
        return join_poses(poses)

    def retarget(
        self, pose: Landmarks, source_pose: Landmarks, found: Landmarks | None = None
    ) -> Landmarks:
        """Return one pose of `find_subject` as the person of another picture takes it.

        If its joints have been moved, ``found`` is the pose as it was.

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

        The bones always turn as the clip's do. With any ``initial``, the person stays in their own
        place and size, whatever ``adapt_scale`` says. ``zoo.animate`` finds steadier joints, since
        it sees the whole clip first.
        """
        drive = ClipDriver(self._make_finder(), self._find_or_warn(source), initial is None)
        return lambda frames: drive(frames)  # a loaded model sets its mode only for a function

    @torch.no_grad()
    def renderer(
        self, source: Tensor, source_pose: Landmarks | None = None
    ) -> Callable[[Landmarks], Outputs]:
        """Return a function that draws whole pictures in poses, and warns once of each limit.

        ``source_pose`` is what `find_subject` has found in these pictures, at any size. A fourth
        channel is the opacity of pictures on white, and gives the outputs' ``extra`` a
        ``render_opacity`` and a ``background_opacity``. Its ``findings`` are all limits that these
        poses meet, also those that it has warned of before.

        Shapes:
            (B, 3 or 4, H, W) -> function from Landmarks of B poses, or any number if B = 1, to
            Outputs
        """
        source_pose, told = source_pose or self._find_or_warn(source[:, :3]), set()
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
