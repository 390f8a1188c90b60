"""Animate a portrait without training: match it to a clip's face, and track that by flow."""

from collections.abc import Callable
from functools import cache
from typing import Any, ClassVar

import torch
from torch import Tensor
from torch.compiler import is_exporting

from components.base_pipeline import BasePipeline
from components.ops.confidence import MIN_SCORE
from components.ops.image import windows
from components.rendering.animation import RenderingMixin
from registry.card_text import CardText
from registry.contract import Batch, Landmarks, Outputs, need
from registry.findings import Finding, warn
from registry.protocols import (
    Compositor,
    Driver,
    Encoder,
    FaceFinder,
    FlowEstimator,
    InstanceDetector,
)
from registry.roles import DETECTORS, PIPELINES
from registry.subjects import OTHER_FACES
from zoo.drawing.portrait.expression import ExpressionTransfer
from zoo.drawing.portrait.face_finding import Face, FaceSearch, drawn_points, face_window
from zoo.drawing.portrait.face_tracking import FaceTracker
from zoo.drawing.portrait.head_warping import HeadWarper
from zoo.drawing.portrait.poses import ClipDriver, bend

MIN_OTHER_SCORE = 0.8  # relative to the first face's; a collar may just pass min_score
CARD_EXAMPLE = """\
picture = draw_face(256, skin=(120, 80, 60))  # yours: RGB, any size
frames = [draw_face(256, mouth=t / 4) for t in range(5)]  # yours: a clip of someone who speaks
source, driving = model.preprocess(picture).images[0], model.preprocess(frames).images
model.transfer(source, driving)  # (5, 3, 256, 256) in [0, 1]; tensors may have any size
"""


@PIPELINES.register_module("pipelines/portrait")
class Portrait(RenderingMixin, BasePipeline):
    """Find both faces -> match them -> track the clip's -> move the picture's -> composite.

    It has nothing to train. Each frame is compared with one reference frame of the clip, so errors
    do not add up. The head moves rigidly over a still background, and the flow within the face
    moves lips, jaw and brows. What that flow cannot explain, such as teeth and eyelids, is copied
    from the clip in the picture's colours, but only at mouth and eyes.

    Its landmarks are the seven of ``FACE_POINTS``. Poses from ``predict`` only bend the face.

    Args:
        encoder: gives pretrained feature maps, in which corresponding parts of two faces are
            similar.
        flow: estimates optical flow.
        compositor: takes a foreground with an opacity, and the person's mask as the drawn maps.
        face_finder: finds the faces; None stands for ``detectors/drawn_face``.
        head_finder: locates the faces for the default ``face_finder``, as its argument ``heads``.
            It is not trained.
        image_size: side to which a loaded model's ``predict`` resizes images. Animation takes
            picture and clip at their own sizes.
        working_size: side in pixels at which a face is tracked, from its brows to its chin.
        min_score: the score that a face needs from the face finder.
        max_turn: the difference in yaw between the two faces above which a warning is given. Yaw is
            the nose's distance from the middle of the face, in inter-ocular distances.
        min_correlation: the picture returns to its rest pose while the clip's face correlates less
            than this with the flow-warped reference.
        max_distortion: the limit of the head's turn, as the root mean square of the flow in the
            face without mouth and eyes, in units in which the inter-ocular distance is 0.67.
        max_motion: the limit of the head's shift, in units of half the head window's side (about
            three inter-ocular distances). It also limits the tilt in radians, and the change of
            size.
        eye_error, mouth_error: (low, high) of the colour error that remains after warping by the
            flow. The clip's pixels begin to replace the picture's at low, and replace them fully at
            high.
        mouth_stretch: (low, high) of the fraction by which the flow stretches the mouth vertically.
            The clip's pixels begin to replace the mouth's at low, and replace them fully at high.

    Shapes:
        Batch with driving (B, 3, H, W) -> Outputs with landmarks
    Raises:
        ValueError: the compositor takes no opacity, or a (low, high) pair is not increasing.
            Animation also raises ValueError if there is no face.
    Source: none
    """

    connect_parts = None
    frozen_parts: ClassVar[tuple[str, ...]] = ("head_finder",)
    main_group = "parts"
    task = "motion-transfer"
    differentiable = False
    searches_images = True
    driven_by = "face"
    exported_parts = ()
    card_text = CardText(
        example=CARD_EXAMPLE,
        imports="import zoo\nfrom components.data.synthetic.face_drawing import draw_face",
    )
    fills = infers = frozenset({"landmarks", "landmarks.score"})
    working_size: int

    def __init__(
        self,
        *,
        encoder: Encoder,
        flow: FlowEstimator,
        compositor: Compositor,
        face_finder: FaceFinder | None = None,
        head_finder: InstanceDetector | None = None,
        image_size: int = 256,
        working_size: int = 128,
        min_score: float = 0.58,
        max_turn: float = 0.25,
        min_correlation: float = 0.75,
        max_distortion: float = 0.065,
        max_motion: float = 0.35,
        eye_error: tuple[float, float] = (0.015, 0.04),
        mouth_error: tuple[float, float] = (0.04, 0.12),
        mouth_stretch: tuple[float, float] = (0.15, 0.45),
    ) -> None:
        super().__init__()
        if compositor.in_channels != 4:
            raise ValueError("the compositor must take an opacity, as compositors/inpaint does.")
        self.ranges = eye_error, mouth_error, mouth_stretch
        if any(low >= high for low, high in self.ranges):
            raise ValueError("eye_error, mouth_error and mouth_stretch each need a rising pair.")
        self.encoder = encoder
        self.flow = flow
        self.compositor = compositor
        self.face_finder = face_finder
        self.head_finder = head_finder
        self.image_size = image_size
        self.working_size = working_size
        self.min_score = min_score
        self.max_turn = max_turn
        self.min_correlation = min_correlation
        self.max_distortion = max_distortion
        self.max_motion = max_motion

    def forward(self, batch: Batch) -> Outputs:
        """Find the landmarks of the driving image."""
        return Portrait.predict(self, need(batch, "driving"))

    def infer(self, batch: Batch) -> Outputs:
        """Do the same as ``forward``."""
        return self.forward(batch)

    def limbs(self) -> list[tuple[int, int]]:
        """Return lines from the nose to the eyes, and along the mouth."""
        return [(0, 2), (1, 2), (3, 5), (4, 5)]

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Find the landmarks of one face in each image; with a head finder, of the largest.

        An image without a face gets the landmarks of the template drawing, with the lowest score.
        In the landmarks' ``extra``, ``has_other_faces`` (B,) marks the images with further faces.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks
        """
        if is_exporting() or (torch.is_grad_enabled() and images.requires_grad):
            raise RuntimeError(
                "pipelines/portrait searches each image step by step, so its points have no "
                "gradient and cannot be exported. Use predict."
            )
        return self._find_faces(images)

    @torch.no_grad()
    def _find_faces(self, images: Tensor) -> Outputs:
        search = self.make_face_search()
        has_others = images.new_zeros(len(images), dtype=torch.bool)
        found_in = face_window(images).repeat(len(images), 1, 1)
        xy = windows.apply(face_window(images), drawn_points(images)).repeat(len(images), 1, 1)
        scores = torch.full_like(xy[..., 0], MIN_SCORE)
        for row, image in enumerate(images):
            faces = search(image[None])
            if (face := next(faces, None)) is not None:
                found_in[row] = face.window
                xy[row] = windows.apply(face.window, face.points)
                scores[row] = face.score
                has_others[row] = any(other.score > MIN_OTHER_SCORE * face.score for other in faces)
        extra = {"window": found_in, OTHER_FACES: has_others}
        return Outputs(landmarks=Landmarks(xy=xy, score=scores, extra=extra))

    def make_face_search(self) -> FaceSearch:
        """Return a function that yields the faces of an image."""
        if any(weight.dtype in (torch.float16, torch.bfloat16) for weight in self.parameters()):
            raise ValueError(
                "pipelines/portrait aligns faces to a fraction of a pixel, which half precision "
                "cannot hold. Load it in float32; zoo.use_precision lowers its backbone alone."
            )
        finder: Any = (
            DETECTORS.get("detectors/drawn_face")(heads=self.head_finder)
            if self.face_finder is None
            else self.face_finder
        )
        return FaceSearch(finder, self.encoder, self.min_score)

    def make_face_tracker(self, frame: Tensor, face: Face) -> FaceTracker:
        """Return a function that follows a face of a frame (1, 3, H, W) through other frames."""
        return FaceTracker(
            frame, face, self.flow, self.working_size, self.min_correlation, self.max_distortion
        )

    @torch.no_grad()
    def driver(self, source: Tensor, initial: Tensor | None, adapt_scale: bool) -> Driver:
        """Return a function from a clip's frames to the picture's poses; see ``Renders``.

        The motion is always scaled to the picture's face, whatever ``adapt_scale`` says.
        """
        if initial is None:
            raise ValueError(
                "this model moves a face relative to one frame of the clip. Leave out --absolute, "
                "or in Python give that frame as initial."
            )
        search = self.make_face_search()
        face = search.first(source, "the picture")
        driving_face = search.first(initial, "the initial frame of the clip")
        return self.make_face_driver(source, face, initial, driving_face)

    @torch.no_grad()
    def make_face_driver(
        self, source: Tensor, face: Face, reference: Tensor, driving_face: Face
    ) -> ClipDriver:
        """Do what ``driver`` does, with a chosen face of the picture and of the reference frame."""
        if abs(face.turn - driving_face.turn) > self.max_turn:
            message = (
                "the picture and the clip do not match: their faces look in different directions, "
                "so the result may be distorted. Give two that both look ahead."
            )
            warn(Finding("mismatched_faces", message), stacklevel=2)
        tracker = self.make_face_tracker(reference, driving_face)
        image = windows.cut(source, face.window, self.working_size)
        transfer = ExpressionTransfer(face, image, driving_face, tracker.image, *self.ranges)
        return ClipDriver(face, tracker, transfer, self.max_motion)

    def transfer(
        self, source: Tensor, driving_frames: Tensor, initial: Tensor | None = None
    ) -> Tensor:
        """Animate a picture by a clip, relative to ``initial`` or else to its first frame.

        Shapes:
            (3, H, W), (T, 3, h, w), (3, h, w) -> (T, 3, H, W)
        """
        initial = driving_frames[0] if initial is None else initial
        return self.animator(source, initial)(driving_frames)

    @torch.no_grad()
    def renderer(self, source: Tensor) -> Callable[[Landmarks], Outputs]:
        """Return a function that draws pictures in poses of ``driver`` or of ``predict``.

        Shapes:
            (B, 3, H, W) -> function of Landmarks of B poses, or of any number if B = 1, to Outputs
        """
        search = self.make_face_search()
        pictures = source.split(1)
        find = cache(lambda index: search.first(pictures[index], "the picture"))
        warpers: dict[int, HeadWarper] = {}

        def render_picture(index: int, poses: Landmarks) -> Tensor:
            rows = slice(index, index + 1) if len(pictures) > 1 else slice(None)
            if "head" in poses.extra:  # the driver has found the face, which takes seconds
                head = poses.extra["head"][rows][0]
                maps = tuple(poses.extra[key][rows] for key in ("motion", "flow", "paint"))
            else:
                face = find(index)
                head = face.head
                found_in = poses.extra.get("window", face.window.expand(len(poses.xy), 2, 3))
                maps = bend(face, poses.xy[rows], found_in[rows], self.working_size)
            if index not in warpers:
                warpers[index] = HeadWarper(pictures[index], head, self.encoder, self.compositor)
            return warpers[index](*maps)

        @torch.no_grad()
        def render(poses: Landmarks) -> Outputs:
            renders = [render_picture(index, poses) for index in range(len(pictures))]
            return Outputs(landmarks=poses, render=torch.cat(renders))

        return render
