"""Motion transfer: warp the source image as its landmarks move, then inpaint it."""

from collections.abc import Callable
from dataclasses import replace
from functools import cached_property
from typing import Any

import torch
from torch import Tensor, nn

from components.base_pipeline import RenderingPipeline, read_landmarks
from components.ops.image.rescale import resize, shrink
from components.rendering.methods import compositor_layers
from components.rendering.relative_motion import expand_batch, feature_pairs
from components.training.gan_single_backward import critic_scores
from components.training.parameter_groups import group_parameters
from components.wiring.conform import check_colour_channels, conform_drawing
from components.wiring.connections import (
    connect_compositor,
    connect_critic,
    connect_decoder,
    connect_detector,
    connect_rasterizer,
)
from components.wiring.on_backbone import on_backbone
from registry.composition.wiring import Wiring
from registry.contract import Batch, Landmarks, Outputs, map_tensors, need, nested
from registry.ports import get_ports
from registry.protocols import (
    BackgroundMotion,
    Bottleneck,
    Compositor,
    Critic,
    Encoder,
    MotionDecoder,
    MotionNetwork,
    Rasterizer,
)
from registry.roles import PIPELINES

IMAGE_FIELDS = ("deformed", "render")
# the source, the source at the working size, its landmarks, and its decoder features
Encoded = tuple[Tensor, Tensor, Landmarks, Any]


@PIPELINES.register_module("pipelines/motion_transfer")
class MotionTransfer(RenderingPipeline):
    """Landmarks of both images -> dense motion -> warped source features -> decoder.

    Args:
        encoder: maps an image to the maps of its landmarks.
        bottleneck: converts the encoder's maps to landmarks.
        motion: maps the source image and both images' landmarks to the dense motion between them.
        decoder: maps the source image and the motion to the driving image; ``encode`` extracts the
            source's features, ``decode`` warps and decodes them, ``deform`` only warps.
        background: maps both images to the affine motion of the background, as caused by a moving
            camera; None for a static background. Animation always keeps the source's background
            static.
        rasterizer: draws the landmarks for the critic or the compositor.
        compositor: blends the decoded foreground with the source's background, from which it
            removes the subject; the outputs then have ``layers``.
        image_critic: discriminates renders from their targets, conditioned on the drawn landmarks
            if there is a rasterizer.
        through_critic: the critic's gradients also reach the landmarks it is conditioned on
            (Monkey-Net).
        joint: in training, both images pass through the encoder as one batch, sharing its batch
            statistics (Monkey-Net).
        match_features: also return the decoder's features of both images, for
            ``losses/moved_features`` (TPSM).
        working_size: side to which images are reduced for landmarks and motion. All methods then
            take images of any size and shape, and render at the size of the source; this needs a
            decoder such as ``decoders/layered``. None works at the size of the images.
        backbone: pretrained feature extractor, such as ``encoders/pretrained``. If given, a small
            head on its features replaces ``encoder``, with outputs of the same shapes.

    Source: fomm fig 2; monkeynet fig 2; lee fig 1
    """

    task = "motion-transfer"

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        motion: MotionNetwork,
        decoder: MotionDecoder,
        background: BackgroundMotion | None = None,
        rasterizer: Rasterizer | None = None,
        image_critic: Critic | None = None,
        through_critic: bool = False,
        joint: bool = False,
        match_features: bool = False,
        compositor: Compositor | None = None,
        working_size: int | None = None,
        backbone: Encoder | None = None,
    ) -> None:
        super().__init__()
        if working_size is not None and not decoder.any_size:
            raise ValueError(
                f"{type(decoder).__name__} renders at one size; remove 'working_size', or use "
                "decoders/layered with motions/layered."
            )
        check_colour_channels(decoder, compositor)
        if getattr(compositor, "hole", None) == "foreground":
            raise ValueError("hole='foreground' works only in pipelines/reconstruction. Remove it.")
        if compositor is not None and rasterizer is None:
            raise ValueError("a compositor needs the drawn landmarks; set 'rasterizer'.")
        if image_critic is not None and image_critic.conditional != (rasterizer is not None):
            raise ValueError(
                "a conditional image_critic needs a rasterizer's drawing: set both or neither "
                "(critics/feature_patch is conditional if num_landmarks is not 0)."
            )
        if background is not None and not motion.moves_background:
            raise ValueError(
                f"{type(motion).__name__} keeps its background still; remove 'background', or use "
                "motions/dense_motion or motions/thin_plate."
            )
        self.encoder = on_backbone(encoder, bottleneck, backbone)
        self.fit_encoder = backbone is not None
        self.bottleneck = bottleneck
        self.motion = motion
        self.decoder = decoder
        self.background = background
        self.rasterizer = rasterizer
        self.image_critic = image_critic
        self.through_critic = through_critic
        self.joint = joint
        self.match_features = match_features
        self.compositor = compositor
        self.working_size = working_size
        inferred = {*nested("landmarks", bottleneck), "source_landmarks", *nested("motion", motion)}
        self.infers = frozenset({*inferred, *IMAGE_FIELDS, *nested("layers", compositor)})
        self.fills = self.infers | {"warped_landmarks", *nested("image_critic", image_critic)}
        self.fills |= {"background"} if background is not None else set()
        self.fills |= {"moved_features", "driving_features"} if match_features else set()

    def forward(self, batch: Batch) -> Outputs:
        """Return all outputs that the losses use."""
        driving, source = need(batch, "driving"), need(batch, "source")
        if self.joint:
            both = self.find_landmarks(torch.cat((self._reduce(source), self._reduce(driving))))
            source_landmarks = map_tensors(both, lambda tensor: tensor.chunk(2)[0])
            landmarks = map_tensors(both, lambda tensor: tensor.chunk(2)[1])
        else:
            source_landmarks = self.find_landmarks(source)
            landmarks = self.find_landmarks(driving)
        background = self._background_motion(source, driving)
        encoded = self._encode(source, source_landmarks)
        outputs = self._reconstruct(encoded, landmarks, *background)

        further: dict[str, Any] = {}
        if background:
            inverse = self._background_motion(driving, source)
            further["background"] = torch.stack((*background, *inverse), dim=1)
        if self.match_features:
            pairs = feature_pairs(self.decoder, encoded[-1], driving, need(outputs, "motion"))
            further["moved_features"], further["driving_features"] = zip(*pairs)
        if batch.warped is not None:
            further["warped_landmarks"] = self.find_landmarks(batch.warped)
        if self.image_critic is not None:
            render = need(outputs, "render")
            target = need(batch, "target")
            condition = self._critic_condition(landmarks, render)
            further["image_critic"] = critic_scores(self.image_critic, render, target, *condition)
        return replace(outputs, **further)

    @staticmethod
    def connect_parts(wiring: Wiring) -> None:
        """Trace the data flow of ``forward`` through the parts, to infer their sizes."""
        image = wiring.image
        _, landmarks = connect_detector(wiring)
        wiring.wanted.update(wiring.reads("decoder"))
        motion = wiring.run("motion", wiring.image, landmarks, landmarks)
        wiring.offer("motion", motion, "motion")
        wiring.image = image
        foreground = connect_decoder(wiring, image, motion)
        condition = None
        if wiring.argument("rasterizer"):
            drawn, blank = connect_rasterizer(wiring, landmarks)
            connect_compositor(wiring, foreground, drawn, blank)
            condition = resize(drawn, image.shape[-2:])
        connect_critic(wiring, "image_critic", image, "decoder", condition)

    def _reduce(self, image: Tensor) -> Tensor:
        return image if self.working_size is None else shrink(image, self.working_size)

    def find_landmarks(self, images: Tensor) -> Landmarks:
        """Return the landmarks (B, K, 2) of images (B, 3, H, W), found at the ``working_size``."""
        return read_landmarks(self.bottleneck, self.encoder(self._reduce(images)))

    def _encode(self, source: Tensor, landmarks: Landmarks) -> Encoded:
        return source, self._reduce(source), landmarks, self.decoder.encode(source)

    def _render(self, encoded: Encoded, landmarks: Landmarks, *background: Tensor) -> Outputs:
        """Draw an encoded source in the pose of some landmarks."""
        source, reduced, source_landmarks, features = encoded
        motion = self.motion(reduced, landmarks, source_landmarks, *background)  # T_{S<-D}
        render = self.decoder.decode(features, motion)
        layers = None
        if self.compositor is not None and self.rasterizer is not None:
            drawn, source_drawn = (
                conform_drawing(
                    self.compositor, self.rasterizer(pose), source, self.rasterizer.blank
                )
                for pose in (landmarks, source_landmarks)
            )
            render, layers = self.compositor(render, drawn, source, source_drawn)
        return Outputs(landmarks=landmarks, motion=motion, render=render, layers=layers)

    def _reconstruct(self, encoded: Encoded, landmarks: Landmarks, *background: Tensor) -> Outputs:
        """Return what `_render` does, with the source's landmarks and the deformed source."""
        source, _, source_landmarks, _ = encoded
        outputs = self._render(encoded, landmarks, *background)
        deformed = self.decoder.deform(source, need(outputs, "motion"))
        return replace(outputs, source_landmarks=source_landmarks, deformed=deformed)

    def _background_motion(self, source: Tensor, driving: Tensor) -> tuple[Tensor, ...]:
        """Return the background's affine motion as a 1-tuple; () for a static background."""
        if self.background is None:
            return ()
        return (self.background(self._reduce(source), self._reduce(driving)),)

    def _critic_condition(self, landmarks: Landmarks, render: Tensor) -> tuple[Tensor, ...]:
        """Return the critic's condition as a 1-tuple; () for an unconditional critic."""
        if self.rasterizer is None:
            return ()
        drawn = self.rasterizer(landmarks)
        if "condition" in get_ports(self.image_critic):
            drawn = resize(drawn, render.shape[-2:])
        return (drawn if self.through_critic else drawn.detach(),)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the trained parameters, one group per network."""
        return group_parameters(
            self,
            detector=[self.encoder, self.bottleneck],
            motion=[self.motion],
            generator=[self.decoder, self.compositor],
            background=[self.background],
            image_critic=[self.image_critic],
        )

    @torch.no_grad()
    def infer(self, batch: Batch) -> Outputs:
        """Return the driving image's landmarks and, given a source, its reconstruction.

        Shapes:
            Batch with driving (B, 3, H, W) -> Outputs with landmarks
            and with source (B, 3, H, W) -> also source_landmarks, motion, deformed, render, layers
        """
        driving = need(batch, "driving")
        if batch.source is None:
            return self.predict(driving)
        encoded = self._encode(batch.source, self.find_landmarks(batch.source))
        background = self._background_motion(batch.source, driving)
        return self._reconstruct(encoded, self.find_landmarks(driving), *background)

    @cached_property
    def layer_names(self) -> tuple[str, ...]:
        """The names of the layers that the pipeline renders; see ``Renders``."""
        return compositor_layers(self)

    @torch.no_grad()
    def renderer(self, image: Tensor) -> Callable[[Landmarks], Outputs]:
        """Return a function that renders images, encoded once, in the pose of given landmarks.

        Shapes:
            (B, 3, H, W) -> function of Landmarks of B poses, or of any number if B = 1, to Outputs
            with motion, render and, if there is a compositor, layers
        """
        encoded = self._encode(image, self.find_landmarks(image))

        @torch.no_grad()
        def render_poses(landmarks: Landmarks) -> Outputs:
            return self._render(expand_batch(encoded, len(landmarks.xy)), landmarks)

        return render_poses
