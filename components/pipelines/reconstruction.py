"""Reconstruct an image from its own pose and the appearance of another image.

KeypointGAN, the factorized model and every row of their ablations are configs of this file.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import Any

import torch
from torch import Tensor, nn

from components.base_pipeline import RenderingPipeline, read_landmarks
from components.layers.image_pool import ImagePool
from components.ops.backend.transfer import upload
from components.ops.confidence import agreement
from components.ops.flips import nearer_flip
from components.ops.image.rescale import enlarge, shrink
from components.rendering.animation import landmark_driver
from components.rendering.methods import compositor_layers
from components.rendering.relative_motion import expand_batch, has_symmetric_pairs, swap_halves
from components.training.decode_features import FEATURE_FIELDS, SOURCE_FEATURES, decode_features
from components.training.gan_single_backward import critic_scores, frozen_call
from components.wiring.conform import (
    check_colour_channels,
    conform_appearance,
    conform_drawing,
    may_have_own_strides,
    reads_source_pose,
    select_inputs,
)
from components.wiring.connections import (
    FEATURES,
    check_draws_pose_image,
    check_reads_pose_image,
    connect_compositor,
    connect_critic,
    connect_decoder_to_any,
    connect_detector,
    connect_feature_decoder,
    connect_rasterizer,
)
from components.wiring.on_backbone import on_backbone
from registry.card_text import CardText
from registry.composition.wiring import Wiring
from registry.contract import (
    Appearance,
    Batch,
    Landmarks,
    Layers,
    Outputs,
    Pose,
    as_appearance,
    as_encoding,
    need,
    nested,
)
from registry.image_size import ImageSize, as_pair
from registry.protocols import (
    AppearanceEncoder,
    Bottleneck,
    Compositor,
    Critic,
    Decoder,
    Driver,
    Encoder,
    Prior,
    Rasterizer,
)
from registry.roles import PIPELINES

# key of Landmarks.extra; if absent, the input is drawn from the landmarks
DECODER_INPUT = "decoder_input"
# fields that ``infer`` fills; those of landmarks and layers are included
INFERENCE_FIELDS = {
    *("landmarks", "landmarks.cov", "landmarks.affine", "landmarks.score", "landmarks.prob"),
    *("pose_image", "drawn", "render", "layers", "layers.mask"),
}


@PIPELINES.register_module("pipelines/reconstruction")
class Reconstruction(RenderingPipeline):
    """encoder -> bottleneck -> rasterizer -> decoder, with the appearance from another image.

    Args:
        encoder: maps the driving image to the pose representation (KeypointGAN's Phi).
        bottleneck: maps the pose representation to landmarks (eta).
        rasterizer: maps landmarks to the drawn pose (beta).
        decoder: maps drawn pose and appearance to the image (Psi).
        appearance_encoder: maps the source image (and its pose, if ``needs_pose``) to the
            appearance; None for an unconditional decoder.
        compositor: blends the decoded foreground with a background taken from the source.
        prior: scores predicted pose images against drawn prior poses (D_Y).
        prior_image_critic: discriminates images rendered from prior poses, given the source (D_X).
        prior_image_history: size of the pool of earlier renders for ``prior_image_critic``, each
            stored with its source; 0 for no pool.
        prior_image_size: height and width in pixels of the images in that pool.
        image_critic: discriminates renders from their targets (the factorized model on KTH).
        scene_critic: classifies whether two drawn poses come from the same clip (DRNET); training
            batches come from ``transforms/both_ways``.
        through_bottleneck: the decoder receives the drawn landmarks; if False, it receives the
            encoder's pose image, and the bottleneck only extracts points (the CycleGAN ablations).
        isolate_bottleneck: the bottleneck's weights learn only from its own losses (the regressor
            of KeypointGAN); gradients of reconstruction and prior pass through without changing it.
        prior_cycle: also encode the image rendered from a prior pose (CycleGAN's second cycle).
        reference_bottleneck: frozen copy of the pre-trained bottleneck that corrects left-right
            flips (front and back views) at test time.
        flip_pairs: left and right landmarks that ``reference_bottleneck`` may swap.
        symmetric_pairs: encode every image only once if ``transforms/both_ways`` is the last
            transform that changes the images. Other batches are encoded as usual.
        fit_encoder: fit ``encoders/feature_head`` to training images before the first step.
        backbone: pretrained feature extractor, such as ``encoders/pretrained``. If given, a small
            head on its features replaces ``encoder``, with outputs of the same shapes.
        feature_decoder: in training, also decodes the pretrained features of the driving image from
            its landmarks, for ``losses/feature_reconstruction``; needs ``encoders/feature_head``.
        prior_rasterizer: draws the landmarks and the prior's poses for ``prior``, or passes on
            their coordinates. The encoder may then give heatmaps instead of a pose image.

    Source: keypointgan eq 1; keypointgan eq 3; keypointgan eq 6; keypointgan fig 2
    Source: factorized fig 1
    """

    card_text = CardText(is_unsupervised=True)

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        rasterizer: Rasterizer,
        decoder: Decoder,
        appearance_encoder: Encoder | AppearanceEncoder | None = None,
        compositor: Compositor | None = None,
        prior: Prior | None = None,
        prior_image_critic: Critic | None = None,
        prior_image_history: int = 0,
        prior_image_size: ImageSize = 0,
        image_critic: Critic | None = None,
        scene_critic: Critic | None = None,
        through_bottleneck: bool = True,
        isolate_bottleneck: bool = False,
        prior_cycle: bool = False,
        reference_bottleneck: Bottleneck | None = None,
        flip_pairs: Sequence[Sequence[int]] = (),
        symmetric_pairs: bool = False,
        fit_encoder: bool = False,
        backbone: Encoder | None = None,
        feature_decoder: Decoder | None = None,
        prior_rasterizer: Rasterizer | None = None,
    ) -> None:
        super().__init__()
        encoder = on_backbone(encoder, bottleneck, backbone)
        if fit_encoder and not hasattr(encoder, "learn_images"):
            raise ValueError("fit_encoder needs an encoder to fit, such as encoders/feature_head.")
        self.cuts_foreground = getattr(compositor, "hole", None) == "foreground"
        if (feature_decoder or self.cuts_foreground) and "foreground" not in encoder.fills:
            raise ValueError(
                "feature_decoder and a compositor with hole='foreground' need an encoder that "
                "finds the foreground, such as encoders/feature_head."
            )
        check_colour_channels(decoder, compositor)
        if image_critic is not None and prior_image_critic is not None:
            raise ValueError(
                "image_critic and prior_image_critic both fill Outputs.image_critic; set only one."
            )
        if image_critic is not None and image_critic.conditional:
            raise ValueError("image_critic sees only images; use one that is not conditional.")
        redraws_prior = isolate_bottleneck or prior_cycle or prior_image_critic is not None
        if prior_rasterizer is not None and redraws_prior:
            raise ValueError(
                "isolate_bottleneck, prior_cycle and prior_image_critic need the prior's poses as "
                "the rasterizer draws them. Set prior_rasterizer=None."
            )
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.rasterizer = rasterizer
        self.decoder = decoder
        self.feature_decoder = feature_decoder
        self.appearance_encoder = appearance_encoder
        self.compositor = compositor
        self.prior = prior
        self.prior_rasterizer = prior_rasterizer
        self.prior_image_critic = prior_image_critic
        self.prior_image_history = None
        if prior_image_critic is not None and prior_image_history:
            if not prior_image_size:
                raise ValueError("prior_image_history stores images: set prior_image_size.")
            shape = (6, *as_pair(prior_image_size))
            self.prior_image_history = ImagePool(size=prior_image_history, shape=shape)
        self.image_critic = image_critic
        self.scene_critic = scene_critic
        self.through_bottleneck = through_bottleneck
        self.isolate_bottleneck = isolate_bottleneck
        self.prior_cycle = prior_cycle
        if reference_bottleneck is not None:
            reference_bottleneck.requires_grad_(False)
        self.reference_bottleneck = reference_bottleneck
        self.flip_pairs = [tuple(pair) for pair in flip_pairs]
        self.symmetric_pairs = symmetric_pairs
        self.fit_encoder = fit_encoder or backbone is not None
        self.blank = rasterizer.blank
        self.uses_prior = redraws_prior or prior is not None
        # the source's pose is computed only if a component needs it
        self.needs_pose = appearance_encoder is not None and appearance_encoder.needs_pose
        channels = encoder.out_channels
        if channels is None and hasattr(bottleneck, "encoder"):  # use the bottleneck's input
            channels = getattr(bottleneck.encoder, "in_channels", None)
        self.has_pose_image = channels == 1
        self.fills = frozenset(self._output_fields())
        self.infers = self.fills & INFERENCE_FIELDS
        if self.has_pose_image:
            self.infers |= {"landmarks.score"}

    def _output_fields(self) -> Iterator[str]:
        """Yield the fields of Outputs that the configured components fill."""
        yield from (*nested("landmarks", self.bottleneck), "warped_landmarks", "drawn", "render")
        yield from nested("layers", self.compositor)
        yield from nested("image_critic", self.image_critic or self.prior_image_critic)
        if self.rasterizer.edges() is not None:
            yield "edges"
        if self.has_pose_image:
            yield "pose_image"
        if self._uses_source_pose():
            yield "source_landmarks"
        if self.appearance_encoder is not None:
            yield "appearance"
        if self.feature_decoder is not None:
            yield from (*FEATURE_FIELDS, f"extra.{SOURCE_FEATURES}")
        if self.scene_critic is not None:
            yield "scene_critic"
        if self.uses_prior and self.prior_rasterizer is None:
            yield "prior_drawn"
        if self.isolate_bottleneck:
            yield from ("redrawn", "prior_landmarks")
        if self.prior_cycle:
            yield "prior_cycle"
        if self.prior is not None:
            yield "pose_critic"

    def forward(self, batch: Batch) -> Outputs:
        """Return all outputs that the losses use, following figure 2 of KeypointGAN."""
        driving, source = need(batch, "driving"), need(batch, "source")

        pose = self._encode_pose(driving)  # y = Phi(x), p = eta(y), y* = beta(p)
        reuse_pose = self.symmetric_pairs and self.training and has_symmetric_pairs(batch)
        source_pose = swap_halves(pose) if reuse_pose else self._encode_source_pose(source)
        appearance = self._encode_appearance(source, source_pose)
        # x^ = Psi(y*, x')
        render, layers = self._render(pose.drawn, appearance, source, source_pose)

        maps = need(pose.encoding, "maps")
        edges = self.rasterizer.edges()
        outputs: dict[str, Any] = {
            "landmarks": pose.landmarks,
            "source_landmarks": source_pose.landmarks if source_pose else None,
            "pose_image": _as_pose_image(maps, driving),
            "drawn": pose.drawn,
            "appearance": appearance,
            "edges": edges if edges is None else upload(edges, pose.drawn),
            "render": render,
            "layers": layers,
        }
        if self.feature_decoder is not None:
            encoded = (source_pose or self._encode_pose(source)).encoding
            features = need(encoded, "features").detach()
            drawn = shrink(pose.drawn, features.shape[-2:])
            outputs |= decode_features(self.feature_decoder, drawn, pose.encoding, encoded)
            outputs["extra"] = {SOURCE_FEATURES: features}
        if batch.warped is not None:
            outputs["warped_landmarks"] = self._encode_pose(batch.warped).landmarks
        if self.image_critic is not None:
            target = need(batch, "target")
            outputs["image_critic"] = critic_scores(self.image_critic, render, target)
        if self.scene_critic is not None:
            first_half, second_half = pose.drawn.tensor_split(2)
            scores = critic_scores(
                self.scene_critic, second_half, second_half.roll(1, 0), first_half
            )
            outputs["scene_critic"] = scores
        if self.prior_rasterizer is not None and self.prior is not None and batch.poses is not None:
            draw = self.prior_rasterizer
            real = draw(Landmarks(xy=batch.poses))
            outputs["pose_critic"] = self.prior(draw(pose.landmarks), real)
        elif self.uses_prior and batch.poses is not None:
            outputs |= self._prior_outputs(
                maps, batch.poses, appearance, driving, source, source_pose
            )
        return Outputs(**outputs)

    @staticmethod
    def connect_parts(wiring: Wiring) -> None:
        """Trace the data flow of ``forward`` through the parts, to infer their sizes."""
        image = wiring.image
        judges_landmarks = bool(wiring.argument("prior_rasterizer"))
        if not judges_landmarks:
            check_reads_pose_image(wiring)
        needs: Sequence[str] = ()
        if "encoding.features" in wiring.reads("appearance_encoder"):
            needs = () if wiring.argument("appearance_encoder.features") == 0 else FEATURES[:1]
        if wiring.argument("feature_decoder") or wiring.argument("compositor.hole") == "foreground":
            needs = FEATURES
        encoding, landmarks = connect_detector(wiring, needs)
        drawn, blank = connect_rasterizer(wiring, landmarks)
        pose = Pose(encoding=encoding, landmarks=landmarks, drawn=drawn)
        has_prior = wiring.argument("prior") or wiring.argument("isolate_bottleneck")
        if has_prior and not judges_landmarks:
            check_draws_pose_image(wiring, need(encoding, "maps"), drawn, blank)

        appearance = None
        if appearance_encoder := wiring.get_class("appearance_encoder"):
            own_pose = replace(pose, drawn=conform_drawing(appearance_encoder, drawn, image, blank))
            inputs = (image, own_pose) if appearance_encoder.needs_pose else (image,)
            found = as_encoding(wiring.run("appearance_encoder", *inputs))
            appearance = as_appearance(found, drawn if appearance_encoder.needs_pose else None)
        decoder = wiring.get_class("decoder")
        conformed = conform_appearance(decoder, appearance, drawn, pose, image, blank)
        wiring.offer("appearance", conformed, "appearance_encoder")
        wiring.offer("drawn", drawn, "rasterizer")
        choices = [(conform_drawing(decoder, drawn, image, blank), conformed)]
        if may_have_own_strides(decoder):
            choices.append((drawn, appearance))
        foreground = connect_decoder_to_any(wiring, choices)
        connect_compositor(wiring, foreground, drawn, blank)
        if wiring.argument("feature_decoder"):
            connect_feature_decoder(wiring, "feature_decoder", drawn, encoding)

        giver = "prior_rasterizer" if judges_landmarks else "rasterizer"
        judged = wiring.run(giver, landmarks) if judges_landmarks else drawn
        connect_critic(wiring, "prior.critic", judged, giver)
        connect_critic(wiring, "image_critic", image, "decoder")
        connect_critic(wiring, "prior_image_critic", image, "decoder", image)
        connect_critic(wiring, "scene_critic", drawn, "rasterizer", drawn)

    def _prior_outputs(
        self,
        pose_image: Tensor,
        poses: Tensor,
        appearance: Appearance | None,
        driving: Tensor,
        source: Tensor,
        source_pose: Pose | None = None,
    ) -> dict[str, Any]:
        prior_drawn = self.rasterizer(Landmarks(xy=poses))  # y_bar = beta(p_bar)
        outputs: dict[str, Any] = {"prior_drawn": prior_drawn}
        if self.prior is not None:
            outputs["pose_critic"] = self.prior(pose_image, prior_drawn)
        if self.isolate_bottleneck:
            outputs["redrawn"] = self.rasterizer(self.bottleneck(pose_image.detach()))
            outputs["prior_landmarks"] = self.bottleneck(prior_drawn)
        if self.prior_image_critic is not None or self.prior_cycle:
            prior_render = self._decode(prior_drawn, appearance, source, source_pose)
            if self.prior_cycle:
                outputs["prior_cycle"] = as_encoding(self.encoder(prior_render)).maps
            if self.prior_image_critic is not None:
                outputs["image_critic"] = critic_scores(
                    self.prior_image_critic,
                    prior_render,
                    driving,
                    source,
                    replay=self.prior_image_history,
                )
        return outputs

    def _encode_pose(self, image: Tensor) -> Pose:
        encoding = as_encoding(self.encoder(image))
        maps = need(encoding, "maps")
        bottleneck = (
            partial(frozen_call, self.bottleneck) if self.isolate_bottleneck else self.bottleneck
        )
        landmarks = read_landmarks(bottleneck, encoding)
        drawn = self.rasterizer(landmarks) if self.through_bottleneck else maps
        return Pose(encoding=encoding, landmarks=landmarks, drawn=drawn)

    def _encode_source_pose(self, source: Tensor) -> Pose | None:
        return self._encode_pose(source) if self._uses_source_pose() else None

    def _uses_source_pose(self) -> bool:
        gives_codes = "codes" in getattr(self.appearance_encoder, "fills", ("codes",))
        is_derived = reads_source_pose(self.decoder) and not gives_codes
        return self.needs_pose or self.compositor is not None or is_derived

    def _encode_appearance(self, source: Tensor, pose: Pose | None) -> Appearance | None:
        if self.appearance_encoder is None:
            return None
        inputs: tuple[Any, ...] = (source,)
        if pose is not None and self.needs_pose:
            own_drawn = conform_drawing(self.appearance_encoder, pose.drawn, source, self.blank)
            inputs += (replace(pose, drawn=own_drawn),)
        encoding = as_encoding(self.appearance_encoder(*inputs))
        drawn = pose.drawn if pose is not None and self.needs_pose else None
        return as_appearance(encoding, drawn)

    def _decode(
        self, drawn: Tensor, appearance: Appearance | None, source: Tensor, source_pose: Pose | None
    ) -> Tensor:
        decoder = self.decoder
        conformed = (
            conform_drawing(decoder, drawn, source, self.blank),
            conform_appearance(decoder, appearance, drawn, source_pose, source, self.blank),
        )
        return decoder(*select_inputs(decoder, conformed, (drawn, appearance), source))

    def _render(
        self, drawn: Tensor, appearance: Appearance | None, source: Tensor, source_pose: Pose | None
    ) -> tuple[Tensor, Layers | None]:
        foreground = self._decode(drawn, appearance, source, source_pose)
        if self.compositor is None:
            return foreground, None
        drawn = conform_drawing(self.compositor, drawn, source, self.blank)
        hole = conform_drawing(self.compositor, need(source_pose, "drawn"), source, self.blank)
        if self.cuts_foreground:
            hole = enlarge(need(need(source_pose, "encoding"), "foreground"), hole.shape[-2:])
        return self.compositor(foreground, drawn, source, hole)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the trained parameters, one group per network; gradients are clipped per group."""
        names = ("prior", "prior_image_critic", "image_critic", "scene_critic")
        separate = {name: getattr(self, name) for name in names}
        if self.isolate_bottleneck:
            separate["bottleneck"] = self.bottleneck
        groups = {
            name: list(module.parameters())
            for name, module in separate.items()
            if module is not None
        }
        grouped_ids = {id(p) for group in groups.values() for p in group}
        generator = [p for p in self.parameters() if p.requires_grad and id(p) not in grouped_ids]
        return {"generator": generator, **groups}

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Detect the landmarks of images.

        Confidence scores come from the bottleneck. If it provides none, as in KeypointGAN, they
        measure how well the skeleton drawn from the landmarks matches the pose image around each
        landmark. They are not calibrated.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks, drawn and, if any, pose_image
        Source: keypointgan sec 5
        """
        pose = self._encode_pose(images)
        landmarks = pose.landmarks
        drawn = pose.drawn
        if not self.through_bottleneck:
            drawn = self.rasterizer(landmarks)
        if self.reference_bottleneck is not None:
            reference = self.reference_bottleneck(drawn)
            xy = nearer_flip(landmarks.xy, reference.xy, self.flip_pairs)
            landmarks = replace(landmarks, xy=xy)
            drawn = self.rasterizer(landmarks)
        pose_image = _as_pose_image(need(pose.encoding, "maps"), images)
        if landmarks.score is None and pose_image is not None and drawn.shape == pose_image.shape:
            score = agreement(landmarks.xy, pose_image, drawn)
            landmarks = replace(landmarks, score=score)
        return Outputs(landmarks=landmarks, pose_image=pose_image, drawn=drawn)

    @torch.no_grad()
    def compose(self, source: Tensor, drawn: Tensor) -> Outputs:
        """Render the appearance of ``source`` in a drawn pose, with all layers.

        Shapes:
            (B, 3, H, W), (B, C, H, W) -> Outputs with drawn, render and, if any, layers
        """
        source_pose = self._encode_source_pose(source)
        appearance = self._encode_appearance(source, source_pose)
        render, layers = self._render(drawn, appearance, source, source_pose)
        return Outputs(drawn=drawn, render=render, layers=layers)

    @torch.no_grad()
    def infer(self, batch: Batch) -> Outputs:
        """Return the driving image's landmarks and, given a source, its reconstruction.

        Shapes:
            Batch with driving (B, 3, H, W) -> Outputs with landmarks, drawn
            and with source (B, 3, H, W) -> also render, layers
        """
        outputs = self.predict(need(batch, "driving"))
        if batch.source is None:
            return outputs
        composed = self.compose(batch.source, self._select_decoder_input(outputs))
        return replace(outputs, render=composed.render, layers=composed.layers)

    def _select_decoder_input(self, outputs: Outputs) -> Tensor:
        """Return the decoder's input for predicted landmarks."""
        return need(outputs, "drawn" if self.through_bottleneck else "pose_image")

    @torch.no_grad()
    def _compute_decoder_input(self, images: Tensor) -> Tensor:
        """Return the decoder's input for images; flip correction does not change a drawing."""
        if self.reference_bottleneck is None:
            # through predict, which in a loaded model validates the images
            return self._select_decoder_input(self.predict(images))
        return self._encode_pose(images).drawn

    @cached_property
    def layer_names(self) -> tuple[str, ...]:
        """The names of the layers that the pipeline renders; see ``Renders``."""
        return compositor_layers(self)

    @torch.no_grad()
    def renderer(self, source: Tensor) -> Callable[[Landmarks], Outputs]:
        """Return a function that renders images, encoded once, in the pose of given landmarks.

        Shapes:
            (B, 3, H, W) -> function of Landmarks of B poses, or of any number if B = 1, to Outputs
            with drawn, render and, if there is a compositor, layers
        """
        source_pose = self._encode_source_pose(source)
        encoded = self._encode_appearance(source, source_pose), source, source_pose

        @torch.no_grad()
        def render_poses(landmarks: Landmarks) -> Outputs:
            drawn = landmarks.extra.get(DECODER_INPUT)
            drawn = self.rasterizer(landmarks) if drawn is None else drawn
            render, layers = self._render(drawn, *expand_batch(encoded, len(drawn)))
            return Outputs(landmarks=landmarks, drawn=drawn, render=render, layers=layers)

        return render_poses

    def driver(self, source: Tensor, initial: Tensor | None, adapt_scale: bool) -> Driver:
        """Return the function that gives the poses of driving frames; see ``Renders``.

        Without ``initial``, each pose only holds the decoder's input for its frame, which in the
        CycleGAN ablations is the pose image.

        Shapes:
            (1, 3, H, W), (1, 3, H, W) -> function of (T, 3, H, W) to Landmarks
        """

        def find(frames: Tensor) -> Landmarks:
            if initial is not None:
                return need(self.predict(frames), "landmarks")
            extra = {DECODER_INPUT: self._compute_decoder_input(frames)}
            return Landmarks(xy=frames.new_zeros(len(frames), 0, 2), extra=extra)

        return landmark_driver(find, source, initial, adapt_scale)

    def edit(self, image: Tensor, landmarks: Landmarks) -> Tensor:
        """Render ``image`` with its landmarks moved to ``landmarks``; covariances are kept.

        Shapes:
            (B, 3, H, W), Landmarks -> (B, 3, H, W)
        Source: keypointgan sec 5.6; keypointgan fig 12
        """
        if landmarks.cov is None:
            landmarks = replace(landmarks, cov=need(self.predict(image), "landmarks").cov)
        return super().edit(image, landmarks)

    def reconstruct(self, source: Tensor, driving: Tensor) -> Tensor:
        """Render the appearance of ``source`` in the pose of ``driving``.

        Shapes:
            (B, 3, H, W), (B, 3, H, W) -> (B, 3, H, W)
        Source: keypointgan sec 5.6; keypointgan fig 11
        """
        return need(self.compose(source, self._compute_decoder_input(driving)), "render")


def _as_pose_image(maps: Tensor, images: Tensor) -> Tensor | None:
    """Return the maps if they are a pose image (one channel, of the images' size), else None."""
    return maps if maps.shape[1] == 1 and maps.shape[2:] == images.shape[2:] else None
