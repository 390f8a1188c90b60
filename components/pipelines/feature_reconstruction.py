"""Discover landmarks in single images by reconstructing pretrained features from them."""

from collections.abc import Iterable
from typing import Any

import torch
from torch import Tensor

from components.base_pipeline import BasePipeline, read_landmarks
from components.ops.image.rescale import resize
from components.ops.stats.procrustes import fit_scale_and_shift
from components.rendering.select_limbs import select_limbs
from components.training.decode_features import SOURCE_FEATURES, decode_features, without_background
from components.training.fit_encoder import fit_to_images, fit_to_prior, iter_fit_images
from components.wiring.connections import (
    FEATURES,
    connect_critic,
    connect_detector,
    connect_feature_decoder,
    connect_rasterizer,
)
from components.wiring.on_backbone import on_backbone
from registry.card_text import CardText
from registry.composition.wiring import Wiring
from registry.contract import Batch, Landmarks, Outputs, as_encoding, need, nested
from registry.data.loader import RunCache
from registry.image_size import as_size
from registry.protocols import Bottleneck, Decoder, Encoder, Prior, Rasterizer
from registry.roles import PIPELINES
from registry.runtime.modules import eval_mode
from registry.signatures import call_optional


@PIPELINES.register_module("pipelines/feature_reconstruction")
class FeatureReconstruction(BasePipeline):
    """encoder -> bottleneck -> rasterizer -> decoder of the encoder's own features.

    Pretrained features identify the part that a patch shows, regardless of its colour. The object's
    mean feature therefore serves as the appearance, and no second image is needed. Background
    features are replaced by that mean, so the landmarks have nothing to explain there.

    Args:
        encoder: returns maps, frozen features and foreground, as ``encoders/feature_head``.
        bottleneck: converts the encoder's maps to landmarks.
        rasterizer: draws the landmarks, ideally at the size of the features.
        decoder: maps the drawn landmarks and the mean feature to features.
        prior: scores the landmarks' skeletons against those of unpaired poses, which gives the
            landmarks the meaning of the prior's keypoints. The landmarks start at the prior's mean
            pose, so its poses must be framed like the subjects in the images.
        prior_rasterizer: draws the skeletons for ``prior``, or passes on their coordinates.
        backbone: pretrained feature extractor, such as ``encoders/pretrained``. If given, a small
            head on its features replaces ``encoder``, with outputs of the same shapes.
        pairs: take the mean feature from the source image, and also output the source's landmarks
            and features for the losses.
        min_rating: minimum confidence of a pose, which is the mean of the higher half of its
            scores. If positive, ``zoo.predict`` re-crops until the landmarks are framed as in the
            prior, and discards less confident poses. Needs ``bottlenecks/near_prior``, which holds
            the prior's mean pose.
        align_prior: for an encoder that is trained already. Before the first step, that mean pose
            is scaled and shifted to the encoder's landmarks in the training images, so that
            ``zoo.predict`` frames a subject as these images do.

    Source: imm sec 3; keypointgan eq 5
    Differs: features instead of pixels, by default from one image instead of a pair; the critic
        sees the skeleton drawn from the landmarks, not a pose image that precedes them
    """

    card_text = CardText(is_unsupervised=True)
    critic_parts = ("prior",)

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        rasterizer: Rasterizer,
        decoder: Decoder,
        prior: Prior | None = None,
        prior_rasterizer: Rasterizer | None = None,
        backbone: Encoder | None = None,
        pairs: bool = False,
        min_rating: float = 0.0,
        align_prior: bool = False,
    ) -> None:
        super().__init__()
        encoder = on_backbone(encoder, bottleneck, backbone)
        if not {"features", "foreground"} <= set(encoder.fills):
            raise ValueError("the encoder needs features and a foreground: encoders/feature_head.")
        if prior is not None and prior_rasterizer is None:
            raise ValueError("a prior needs a prior_rasterizer, such as rasterizers/skeleton.")
        if min_rating and not hasattr(type(bottleneck), "usual_pose"):
            raise ValueError("min_rating needs bottlenecks/near_prior. Set it to 0.")
        if align_prior and not min_rating:
            raise ValueError("align_prior serves the search that min_rating turns on. Set both.")
        self._aligns_prior = align_prior
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.min_rating = min_rating
        self.rasterizer = rasterizer
        self.decoder = decoder
        self.prior = prior
        self.prior_rasterizer = prior_rasterizer
        self.infers = frozenset({*nested("landmarks", bottleneck), "foreground"})
        self.fills = self.infers | {"drawn", "features", "decoded_features", "warped_landmarks"}
        if prior is not None:
            self.fills |= {"pose_critic"}
        self._encodes_source = pairs
        if pairs:
            self.fills |= {"source_landmarks", f"extra.{SOURCE_FEATURES}"}

    @property
    def usual_pose(self) -> Tensor | None:
        """The bottleneck's ``usual_pose`` (K, 3), or None."""
        return getattr(self.bottleneck, "usual_pose", None)

    def forward(self, batch: Batch) -> Outputs:
        """Reconstruct the features of the driving image from its landmarks."""
        driving = need(batch, "driving")
        encoding = as_encoding(self.encoder(driving))
        landmarks = read_landmarks(self.bottleneck, encoding)
        drawn = resize(self.rasterizer(landmarks), need(encoding, "features").shape[-2:])

        pose_critic = None
        if self.prior is not None and self.prior_rasterizer is not None and batch.poses is not None:
            if batch.poses.shape != landmarks.xy.shape:
                raise ValueError(f"the prior's poses need num_landmarks={batch.poses.shape[1]}")
            draw = self.prior_rasterizer
            pose_critic = self.prior(draw(landmarks), draw(Landmarks(xy=batch.poses)))
        source = encoding
        of_source: dict[str, Any] = {}
        if self._encodes_source:
            source = as_encoding(self.encoder(need(batch, "source")))
            of_source["source_landmarks"] = read_landmarks(self.bottleneck, source)
            of_source["extra"] = {SOURCE_FEATURES: without_background(source)}
        return Outputs(
            landmarks=landmarks,
            warped_landmarks=None if batch.warped is None else self._detect(batch.warped).landmarks,
            drawn=drawn,
            pose_critic=pose_critic,
            **decode_features(self.decoder, drawn, encoding, source),
            **of_source,
        )

    @staticmethod
    def connect_parts(wiring: Wiring) -> None:
        """Trace the data flow of ``forward`` through the parts, to infer their sizes."""
        encoding, landmarks = connect_detector(wiring, FEATURES)
        map_size = as_size(need(encoding, "features").shape[-2:])
        wiring.draft.set(wiring.key("rasterizer.map_size"), map_size)
        drawn, _ = connect_rasterizer(wiring, landmarks)
        connect_feature_decoder(wiring, "decoder", drawn, encoding)
        if wiring.argument("prior_rasterizer"):
            skeleton = wiring.run("prior_rasterizer", landmarks)
            connect_critic(wiring, "prior.critic", skeleton, "prior_rasterizer")

    def _detect(self, images: Tensor) -> Outputs:
        encoding = as_encoding(self.encoder(images))
        landmarks = read_landmarks(self.bottleneck, encoding)
        return Outputs(landmarks=landmarks, foreground=encoding.foreground)

    def prepare(self, dataset: Any, cache: RunCache) -> Any:
        """Fit the parts that can be fitted to images of ``data.train``, or to the prior's poses.

        Raises:
            ConfigError: the images show no object.
        """
        poses = fit_to_prior(self, cache)
        if hasattr(self.encoder, "learn_images"):
            mean_pose = None if self.prior is None or poses is None else poses.mean(dim=0)
            fit_to_images(self.encoder, dataset, cache, mean_pose)
        if self._aligns_prior and poses is not None:
            device = next(self.parameters()).device
            self._align_prior(poses, iter_fit_images(dataset, cache, device))
        return dataset

    def _align_prior(self, poses: Tensor, batches: Iterable[Tensor]) -> None:
        """Give the bottleneck the poses (N, K, 2) at the size and place of the subjects."""
        with eval_mode(self):
            found = torch.cat([need(self.predict(each), "landmarks").xy for each in batches])
        assert self.usual_pose is not None
        usual = self.usual_pose.cpu().numpy()
        mean = found.float().mean(dim=0).cpu().numpy()
        scale, shift = fit_scale_and_shift(mean, usual[:, :2], usual[:, 2])
        call_optional(self.bottleneck, "learn_prior_poses", scale * poses + poses.new_tensor(shift))

    def limbs(self) -> list[tuple[int, int]]:
        """Return the limbs of ``prior_rasterizer``, or else those of ``rasterizer``."""
        of_prior = select_limbs(self.prior_rasterizer.edges()) if self.prior_rasterizer else []
        return of_prior or select_limbs(self.rasterizer.edges())

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Detect the landmarks of images.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks and foreground
        """
        return self._detect(images)
