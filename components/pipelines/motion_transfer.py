"""Motion transfer: warp the source image as its landmarks move, then inpaint it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import fields
from typing import Any

import torch
from torch import Tensor, nn

from components.steps.gan_single_backward import critic_scores
from components.steps.relative_motion import expand_batch, feature_pairs, relative_motion
from registry.contract import Batch, Landmarks, Outputs, as_encoding, need
from registry.protocols import (
    BackgroundMotion,
    Bottleneck,
    Critic,
    Encoder,
    MotionDecoder,
    MotionNetwork,
    Rasterizer,
)
from registry.roles import PIPELINES

IMAGE_FIELDS = ("deformed", "render")


@PIPELINES.register_module("pipelines/motion_transfer")
class MotionTransfer(nn.Module):
    """Landmarks of both images -> dense motion -> warped source features -> decoder.

    Args:
        encoder: maps an image to the maps of its landmarks.
        bottleneck: maps these to landmarks.
        motion: source image and both images' landmarks to the motion between the images.
        decoder: source image and motion to the driving image; ``encode`` extracts the source's
            features, ``decode`` warps and decodes them, ``deform`` only warps.
        background: maps both images to the affine motion of the background, as caused by a moving
            camera; None for a static background. Animation always keeps the source's background
            static.
        rasterizer: draws the driving landmarks for the critic.
        image_critic: discriminates renders from their targets, conditioned on the drawn landmarks
            if there is a rasterizer.
        through_critic: the critic's gradients also reach the landmarks it is conditioned on
            (Monkey-Net).
        joint: in training, both images pass through the encoder as one batch, sharing its batch
            statistics (Monkey-Net).
        match_features: also return the decoder's features of both images, for
            ``losses/moved_features`` (TPSM).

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
    ) -> None:
        super().__init__()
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
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.motion = motion
        self.decoder = decoder
        self.background = background
        self.rasterizer = rasterizer
        self.image_critic = image_critic
        self.through_critic = through_critic
        self.joint = joint
        self.match_features = match_features
        landmark_fields = [f"landmarks.{name}" for name in bottleneck.fills]
        motion_fields = [f"motion.{name}" for name in motion.fills]
        critic_fields = (
            [f"image_critic.{name}" for name in image_critic.fills] if image_critic else []
        )
        self.infers = frozenset(
            {
                "landmarks",
                *landmark_fields,
                "source_landmarks",
                "motion",
                *motion_fields,
                *IMAGE_FIELDS,
            }
        )
        critic_outputs = {"image_critic", *critic_fields} if image_critic is not None else set()
        optional_outputs = {"background"} if background is not None else set()
        optional_outputs |= {"moved_features", "driving_features"} if match_features else set()
        self.fills = self.infers | {"warped_landmarks", *optional_outputs, *critic_outputs}

    def forward(self, batch: Batch) -> Outputs:
        """Return all outputs that the losses use."""
        provider = "the training dataset (data.train)"
        driving, source = need(batch, "driving", provider), need(batch, "source", provider)

        if self.joint:
            source_landmarks, landmarks = _split_batch(
                self._landmarks(torch.cat((source, driving)))
            )
        else:
            source_landmarks = self._landmarks(source)
            landmarks = self._landmarks(driving)
        background_motion = self._background_motion(source, driving)
        motion = self.motion(source, landmarks, source_landmarks, *background_motion)  # T_{S <- D}
        features = self.decoder.encode(source)
        render = self.decoder.decode(features, motion)

        outputs: dict[str, Any] = {}
        if background_motion:
            inverse_motion = self._background_motion(driving, source)
            outputs["background"] = torch.stack((*background_motion, *inverse_motion), dim=1)
        if self.match_features:
            pairs = feature_pairs(self.decoder, features, driving, motion)
            outputs["moved_features"], outputs["driving_features"] = zip(*pairs)
        if batch.warped is not None:
            outputs["warped_landmarks"] = self._landmarks(batch.warped)
        if self.image_critic is not None:
            target = need(batch, "target", provider)
            condition = self._critic_condition(landmarks)
            outputs["image_critic"] = critic_scores(self.image_critic, render, target, *condition)
        return Outputs(
            landmarks=landmarks,
            source_landmarks=source_landmarks,
            motion=motion,
            deformed=self.decoder.deform(source, motion),
            render=render,
            **outputs,
        )

    def _landmarks(self, image: Tensor) -> Landmarks:
        return self.bottleneck(need(as_encoding(self.encoder(image)), "maps"))

    def _background_motion(self, source: Tensor, driving: Tensor) -> tuple[Tensor, ...]:
        """Return the background's affine motion as a 1-tuple; () for a static background."""
        return () if self.background is None else (self.background(source, driving),)

    def _critic_condition(self, landmarks: Landmarks) -> tuple[Tensor, ...]:
        """Return the critic's condition as a 1-tuple; () for an unconditional critic."""
        if self.rasterizer is None:
            return ()
        drawn = self.rasterizer(landmarks)
        return (drawn if self.through_critic else drawn.detach(),)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the trained parameters, one group per network."""
        groups = {
            "detector": (self.encoder, self.bottleneck),
            "motion": (self.motion,),
            "generator": (self.decoder,),
            "background": (self.background,),
            "image_critic": (self.image_critic,),
        }
        parameters = {
            name: [p for module in modules if module is not None for p in module.parameters()]
            for name, modules in groups.items()
        }
        return {
            name: [p for p in group if p.requires_grad]
            for name, group in parameters.items()
            if group
        }

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Detect the landmarks of images.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks
        """
        return Outputs(landmarks=self._landmarks(images))

    @torch.no_grad()
    def infer(self, batch: Batch) -> Outputs:
        """Return the driving image's landmarks and, given a source, its reconstruction.

        Shapes:
            Batch with driving (B, 3, H, W) -> Outputs with landmarks
            and with source (B, 3, H, W) -> also source_landmarks, motion, deformed, render
        """
        driving = need(batch, "driving")
        if batch.source is None:
            return self.predict(driving)
        landmarks, source_landmarks = self._landmarks(driving), self._landmarks(batch.source)
        background_motion = self._background_motion(batch.source, driving)
        motion = self.motion(batch.source, landmarks, source_landmarks, *background_motion)
        return Outputs(
            landmarks=landmarks,
            source_landmarks=source_landmarks,
            motion=motion,
            deformed=self.decoder.deform(batch.source, motion),
            render=self.decoder(batch.source, motion),
        )

    @torch.no_grad()
    def animate(self, image: Tensor, path: Sequence[Landmarks]) -> list[Tensor]:
        """Render ``image`` in each pose of a landmark sequence; its appearance is encoded once.

        Shapes:
            image (B, 3, H, W), T Landmarks -> T of (B, 3, H, W)
        """
        source_landmarks, features = self._landmarks(image), self.decoder.encode(image)
        return [
            self.decoder.decode(features, self.motion(image, landmarks, source_landmarks))
            for landmarks in path
        ]

    def edit(self, image: Tensor, landmarks: Landmarks) -> Tensor:
        """Render ``image`` with its landmarks moved to ``landmarks``.

        Shapes:
            (B, 3, H, W), Landmarks -> (B, 3, H, W)
        """
        return self.animate(image, [landmarks])[0]

    def reconstruct(self, source: Tensor, driving: Tensor) -> Tensor:
        """Render ``source`` in the pose of ``driving``.

        Shapes:
            (B, 3, H, W), (B, 3, H, W) -> (B, 3, H, W)
        """
        return need(self.infer(Batch(source=source, driving=driving)), "render")

    @torch.no_grad()
    def animator(
        self, source: Tensor, initial: Tensor | None = None, adapt_scale: bool = False
    ) -> Callable[[Tensor], Tensor]:
        """Return a function that animates one source image, encoded once, by driving frames.

        Args:
            source: (3, H, W).
            initial: (3, H, W) driving frame in the source's pose: the source then moves as the
                driving frames do relative to this frame; None copies the driving poses.
            adapt_scale: scale movements by the source's size relative to ``initial``.

        Shapes:
            -> function of (T, 3, H, W) to (T, 3, H, W)
        Source: fomm sec 3.4
        """
        image = source[None]
        source_landmarks, features = self._landmarks(image), self.decoder.encode(image)
        initial_landmarks = None if initial is None else self._landmarks(initial[None])

        @torch.no_grad()
        def animate_frames(frames: Tensor) -> Tensor:
            landmarks = self._landmarks(frames)
            if initial_landmarks is not None:
                landmarks = relative_motion(
                    source_landmarks, landmarks, initial_landmarks, adapt_scale
                )
            images, batch_landmarks, batch_features = expand_batch(
                (image, source_landmarks, features), len(frames)
            )
            motion = self.motion(images, landmarks, batch_landmarks)
            return self.decoder.decode(batch_features, motion)

        return animate_frames

    def transfer(
        self, source: Tensor, driving_frames: Tensor, initial: Tensor | None = None
    ) -> Tensor:
        """Animate one source image by the frames of a clip: ``animator`` for all of them at once.

        Shapes:
            (3, H, W), (T, 3, H, W), (3, H, W) -> (T, 3, H, W)
        """
        return self.animator(source, initial)(driving_frames)


def _split_batch(landmarks: Landmarks) -> list[Landmarks]:
    """Return the landmarks of each half of a batch."""
    values = {f.name: getattr(landmarks, f.name) for f in fields(landmarks) if f.name != "extra"}
    chunks = {name: value.chunk(2) for name, value in values.items() if value is not None}
    extra = {name: value.chunk(2) for name, value in landmarks.extra.items()}
    return [
        Landmarks(
            **{name: halves[i] for name, halves in chunks.items()},
            extra={name: halves[i] for name, halves in extra.items()},
        )
        for i in (0, 1)
    ]
