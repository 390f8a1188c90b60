"""Example inputs for every role, for :func:`registry.check`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import torch
from torch import Tensor

from registry.contract import (
    Appearance,
    Batch,
    CriticScores,
    Encoding,
    Landmarks,
    Layers,
    Motion,
    Outputs,
    Pose,
)
from registry.image_size import as_pair
from registry.ports import get_ports
from registry.signatures import read_signature

BATCH_SIZE = 3
CLIP_LENGTH = 3
STATE_SIZES = {"covariance": 6, "affine": 6, "points": 2, "scored": 6, "weighted": 3}  # else 5


@dataclass(frozen=True, slots=True)
class LinearWarp:
    """A linear warp with the interface of ``components.ops.tps.Spline``.

    Attributes:
        matrix: (B, 2, 2), of the map z -> A z.
    """

    matrix: Tensor

    def __call__(self, xy: Tensor) -> Tensor:
        return (self.matrix[:, None] * xy[..., None, :]).sum(dim=-1)

    def slope(self, xy: Tensor) -> Tensor:
        return self.matrix[:, None].expand(*xy.shape, 2)

    def invert(self, xy: Tensor) -> Tensor:
        return LinearWarp(torch.linalg.inv(self.matrix))(xy)

    def grid(self, height: int, width: int) -> Tensor:
        y, x = torch.linspace(-0.9, 0.9, height), torch.linspace(-0.9, 0.9, width)
        xy = torch.stack(torch.meshgrid(x, y, indexing="xy"), dim=-1).to(self.matrix)
        return self(xy.reshape(1, -1, 2)).reshape(-1, height, width, 2)


def find_entry(node: Any, key: str) -> Any:
    """Return the first entry called ``key``, outer ones first; None if not found."""
    if isinstance(node, Mapping):
        return find_entry([*node.values()], key) if node.get(key) is None else node[key]
    if isinstance(node, Sequence) and not isinstance(node, str):
        return next((v for n in node if (v := find_entry(n, key)) is not None), None)
    return None


class Example:
    """Generates random inputs whose sizes fit one component."""

    def __init__(self, node: Mapping[str, Any], part: Any) -> None:
        parameters = read_signature(type(part)).parameters.values()
        self.node = {p.name: p.default for p in parameters if p.default is not p.empty} | {**node}
        image_size = find_entry(self.node, "image_size")
        self.height: int = as_pair(image_size or 64)[0]
        self.width: int = as_pair(image_size or 96)[1]
        edges = find_entry(self.node, "edges")
        self.landmarks: int = find_entry(self.node, "num_landmarks") or (
            1 + max(max(edge) for edge in edges) if edges else 4
        )
        self.part = part
        self.random = torch.Generator().manual_seed(0)

    def uniform(self, *shape: int, low: float = 0.0) -> Tensor:
        """Uniform noise (B, *shape) in [low, 1)."""
        return low + (1 - low) * torch.rand(BATCH_SIZE, *shape, generator=self.random)

    def image(self) -> Tensor:
        """Images (B, 3, H, W) in [0, 1]."""
        return self.uniform(3, self.height, self.width)

    def pose_image(self) -> Tensor:
        """Pose images (B, 1, H, W) in [-1, 1]."""
        return self.uniform(1, self.height, self.width, low=-1)

    def maps(self, channels: int | None = None, stride: int = 8) -> Tensor:
        """Maps (B, K or channels, H / stride, W / stride) in [-1, 1]."""
        size = (self.height // stride, self.width // stride)
        return self.uniform(channels or self.landmarks, *size, low=-1)

    def points(self) -> Landmarks:
        """Landmarks with positions, covariances, affine maps and scores."""
        num_landmarks = self.landmarks
        near_identity = torch.eye(2) + 0.1 * self.uniform(num_landmarks, 2, 2, low=-1)
        return Landmarks(
            xy=0.9 * self.uniform(num_landmarks, 2, low=-1),
            cov=0.01 * near_identity @ near_identity.transpose(-1, -2),
            affine=near_identity,
            score=self.uniform(num_landmarks),
        )

    def _clip_length(self) -> int:
        """Return T, which is 3 unless a pipeline that forecasts needs more frames."""
        if not hasattr(self.part, "forecast"):
            return CLIP_LENGTH
        values = (getattr(self.part, name, 0) for name in ("train_context", "steps", "context"))
        given, steps, context = (value if isinstance(value, int) else 0 for value in values)
        return max(CLIP_LENGTH, given + steps if given else context + (steps or 1))

    def states(self) -> Tensor:
        """Landmark states (B, T, K, S) in the predictor's parametrisation; T as in a clip."""
        predictor = getattr(self.part, "predictor", self.part)
        state_size = STATE_SIZES.get(getattr(predictor, "state", ""), 5)
        states = 0.9 * self.uniform(self._clip_length(), self.landmarks, state_size, low=-1)
        if getattr(predictor, "state", "") == "weighted":
            states[..., -1].abs_()  # a confidence
        return states

    def warp(self) -> LinearWarp:
        return LinearWarp(torch.eye(2) + 0.1 * self.uniform(2, 2, low=-1))

    def background(self) -> Tensor:
        """Affine maps (B, 2, 2, 3) of the background, close to the identity."""
        return torch.eye(2, 3) + 0.1 * self.uniform(2, 2, 3, low=-1)

    def motion(self) -> Motion:
        size = (self.height // 4, self.width // 4)
        return Motion(
            grid=0.9 * self.uniform(*size, 2, low=-1),
            weights=self.uniform(self.landmarks + 1, *size) / (self.landmarks + 1),
            visibility=self.uniform(1, *size),
            drawn=self.uniform(self.landmarks, *size, low=-1),
        )

    def mapped(self) -> Landmarks:
        """Landmarks as from :meth:`points`, with heatmaps in ``prob``."""
        logits = self.maps()
        prob = logits.flatten(2).softmax(dim=-1).view_as(logits)
        return replace(self.points(), prob=prob)

    def clip(self) -> Tensor:
        """Frames (B, T, 3, H, W) in [0, 1]; T is 3, or what a forecast needs to train."""
        return self.uniform(self._clip_length(), 3, self.height, self.width)

    def batch(self) -> Batch:
        """A batch with every field set."""
        driving, foreground = self.image(), (..., slice(self.height // 2), slice(self.width // 2))
        scene = driving.clone()
        scene[foreground] = 0  # differs from the image where the foreground is
        return Batch(
            source=self.image(),
            driving=driving,
            target=driving,
            scene=scene,
            source_scene=self.image(),
            warped=self.image(),
            warp=self.warp(),
            flow=0.1 * self.uniform(2, self.height // 4, self.width // 4, low=-1),
            weight=self.uniform(1, self.height, self.width),
            poses=self.points().xy,
            keypoints=self.points().xy,
            visible=torch.ones(BATCH_SIZE, self.landmarks),
            mask=self.uniform(1, self.height, self.width).round(),
            frames=self.clip(),
            states=self.states(),
            size=torch.tensor([[320.0, 240.0]]).expand(BATCH_SIZE, 2),
            name=tuple(f"clip/{i:06d}" for i in range(BATCH_SIZE)),
        )

    def outputs(self) -> Outputs:
        """Outputs with the fields that the built-in losses and metrics read."""
        pose: dict[str, Any] = {
            field: self.pose_image()
            for field in ("pose_image", "drawn", "prior_drawn", "redrawn", "prior_cycle")
        }
        strengths = self.uniform(self.landmarks, self.landmarks)[0]
        scores: dict[str, Any] = {
            field: CriticScores(
                generator=(self.uniform(1, 4, 4), self.uniform(1, 2, 2)),
                fake=(self.uniform(1, 4, 4), self.uniform(1, 2, 2)),
                real=(self.uniform(1, 4, 4), self.uniform(1, 2, 2)),
                generator_features=(self.uniform(2, 4, 4, low=-1), self.uniform(3, 2, 2, low=-1)),
                real_features=(self.uniform(2, 4, 4, low=-1), self.uniform(3, 2, 2, low=-1)),
            )
            for field in ("pose_critic", "image_critic")
        }
        return Outputs(
            landmarks=self.mapped(),
            source_landmarks=self.mapped(),
            warped_landmarks=self.mapped(),
            prior_landmarks=self.points(),
            states=self.uniform(1, self.landmarks, 5, low=-1),
            true_states=self.uniform(1, self.landmarks, 5, low=-1),
            render=self.image(),
            frames=self.clip()[:, 2:] if "frames" in getattr(self.part, "reads", ()) else None,
            edges=strengths + strengths.T,
            motion=self.motion(),
            background=self.background(),
            moved_features=(self.uniform(4, 6, 8), self.uniform(2, 12, 16)),
            driving_features=(self.uniform(4, 6, 8), self.uniform(2, 12, 16)),
            deformed=self.image(),
            layers=Layers(
                foreground=self.image(),
                background=self.image(),
                mask=0.05 + 0.9 * self.uniform(1, self.height, self.width),
            ),
            features=self.maps(5),
            decoded_features=self.maps(5),
            foreground=self.maps(1).abs(),
            teacher_landmarks=self.points(),
            **pose,
            **scores,
        )

    def of(self, role: str) -> tuple[Any, ...]:
        """Return the component's inputs: from its ``example`` method, or its role's default."""
        custom = type(self.part).example
        return tuple(getattr(self, role)() if custom is None else custom(self.part, self))

    def encoders(self) -> tuple[Any, ...]:
        if not self.part.needs_pose:
            channels = self.part.in_channels
            return ({3: self.image, 1: self.pose_image}.get(channels, self.maps)(),)
        logits = self.maps()
        features = self.uniform(self.node.get("features", 8), *logits.shape[-2:], low=-1)
        pose = Pose(
            encoding=Encoding(maps=logits, features=features),
            landmarks=self.mapped(),
            drawn=self.uniform(self.landmarks, self.height, self.width),
        )
        return self.image(), pose

    def bottlenecks(self) -> tuple[Any, ...]:
        per_landmark = 5 if getattr(self.part, "takes", None) == "affine_maps" else 1
        return (self.maps(per_landmark * self.landmarks),)

    def rasterizers(self) -> tuple[Any, ...]:
        return (self.points(),)

    def drawn(self) -> Tensor:
        """A rasterized pose of the shape that the component takes."""
        if getattr(self.part, "takes", None) == "maps":
            return self.maps()
        port = get_ports(type(self.part)).get("drawn")
        if port and port.channels == "in_channels":
            return self.uniform(self.node["in_channels"], self.height, self.width)
        if not self.node.get("num_landmarks"):
            return self.pose_image()
        return self.uniform(self.landmarks, self.height, self.width)

    def decoders(self) -> tuple[Any, ...]:
        if hasattr(self.part, "deform"):  # a MotionDecoder
            return self.image(), self.motion()
        channels = self.node.get("appearance_channels")
        if not channels:
            return self.drawn(), None
        image, codes = self.maps(channels), self.uniform(self.landmarks, channels, low=-1)
        return self.drawn(), Appearance(image=image, codes=codes)

    def compositors(self) -> tuple[Any, ...]:
        if self.part.in_channels == 4:  # the foreground has an opacity
            foreground = torch.cat((self.image(), self.uniform(1, self.height, self.width)), dim=1)
            return foreground, self.maps(stride=2), self.image(), self.maps(stride=2)
        return self.image(), self.drawn(), self.image(), self.drawn()

    def motions(self) -> tuple[Any, ...]:
        return self.image(), self.points(), self.points()

    def priors(self) -> tuple[Any, ...]:
        if hasattr(self.part, "learn"):  # a HeatmapPrior
            return (self.maps(),)
        if hasattr(self.part, "learn_unpaired"):  # a ShapePrior
            return (self.points().xy,)
        return self.pose_image(), self.pose_image()

    def predictors(self) -> tuple[Any, ...]:
        return self.states(), 2

    def losses(self) -> tuple[Any, ...]:
        return self.outputs(), self.batch()

    def detectors(self) -> tuple[Any, ...]:
        return (self.batch(),)

    pipelines = detectors

    def critics(self) -> tuple[Any, ...]:
        image = self.uniform(self.node.get("in_channels", 3), self.height, self.width)
        if not self.part.conditional:
            return (image,)
        return image, self.drawn() if self.node.get("num_landmarks") else self.image()
