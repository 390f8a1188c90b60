"""The body parts of a person whose joints are known: where they show, and where they are hidden."""

from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.attention import MapAttention
from components.layers.blocks import conv_block
from components.ops.grid import at_least_float32
from components.ops.image.rescale import enlarge
from components.ops.segments import squared_distances
from registry.contract import Encoding, Landmarks, Pose, need
from registry.roles import ENCODERS
from registry.testing.example_inputs import Example
from zoo.tracking.people.anatomy import HIPS, NECK, NUM_FOUND_JOINTS, PARTS, SHOULDERS

BONES = (
    *((part.start, part.end) for part in PARTS[1:]),
    *((NECK, hip) for hip in HIPS),
    tuple(SHOULDERS),
)
BONE_RADII = (0.06, 0.25)  # the image is 2 wide
# In training, so that the pixels decide where a joint is a little off.
JOINT_NOISE, SCORE_NOISE, FEATURE_DROPOUT = 0.015, 0.1, 0.15
ATTENTION_HEADS = 3
MIN_AREA = 1e-3  # of a part, in cells


@ENCODERS.register_module("encoders/body_parts")
class BodyParts(nn.Module):
    """A small U-Net on the pixels, the drawn bones and the features that have found the joints.

    Its maps are the logits of the background and of the P = 12 parts that a pixel shows: trunk,
    head, and the right and left upper arm, forearm, hand, thigh and shin. Its ``extra`` has:

    - ``shapes`` (B, P, H/4, W/4), the logits of each whole part, also where that is hidden;
    - ``depths`` (B, P), how many metres each part lies before the trunk;
    - ``inside`` (B, 14), the logit that a joint lies within the picture;
    - ``facing`` (B, 2), how much the chest faces the image's right side, and the camera.

    Args:
        features: channels of the pose's features.
        width: channels at a quarter of the image's side; a multiple of 3.
        train_summary: False keeps the layers that give ``inside`` and ``facing`` as they are, since
            only labels can teach them.

    Shapes:
        (B, 3, H, W), Pose with the 14 joints of Leeds Sports Pose, their scores, and features
        -> Encoding with maps (B, 1 + P, H/2, W/2); H and W are multiples of 16
    Source: none. Related: Balakrishnan et al., Synthesizing Images of Humans in Unseen Poses (2018)
    """

    needs_pose = True

    def __init__(self, *, features: int, width: int = 48, train_summary: bool = True) -> None:
        super().__init__()
        if width % ATTENTION_HEADS:
            raise ValueError(f"width={width} must divide by {ATTENTION_HEADS}.")
        fine, middle, coarse = width // 3, 4 * width // 3, 2 * width
        self.stem = conv_block(3, fine, kernel=5, stride=2)
        self.pixels = conv_block(fine, width, stride=2)
        self.bones = conv_block(len(BONES) * len(BONE_RADII), width, kernel=1)
        self.down = nn.ModuleList(
            (conv_block(width, middle, stride=2), conv_block(middle, coarse, stride=2))
        )
        self.project = conv_block(features, coarse, kernel=1)
        self.attention = MapAttention(coarse, 2, ATTENTION_HEADS)
        self.before = nn.ModuleList(
            (
                conv_block(coarse, middle),
                conv_block(middle, width, kernel=1),
                conv_block(width, fine, kernel=1),
            )
        )
        self.after = nn.ModuleList(conv_block(each, each) for each in (middle, width, fine))
        self.coarse_head = nn.Conv2d(width, 1 + 3 * len(PARTS), 1)
        self.fine_head = nn.Conv2d(fine, 1 + len(PARTS), 1)
        self.summary = nn.Sequential(
            nn.Linear(coarse + 3 * NUM_FOUND_JOINTS, coarse),
            nn.ReLU(),
            nn.Linear(coarse, NUM_FOUND_JOINTS + 2),
        ).requires_grad_(train_summary)

    def forward(self, image: Tensor, pose: Pose) -> Encoding:
        xy, score = pose.landmarks.xy.detach(), need(pose.landmarks, "score").detach()
        if xy.shape[1] != NUM_FOUND_JOINTS:
            raise ValueError(
                f"encoders/body_parts takes the {NUM_FOUND_JOINTS} joints of Leeds Sports Pose, "
                f"and not {xy.shape[1]} landmarks."
            )
        features = need(pose.encoding, "features")
        if self.training:
            xy = xy + JOINT_NOISE * torch.randn_like(xy)
            score = (score + SCORE_NOISE * torch.randn_like(score)).clamp(0, 1)
            features = F.dropout2d(features, FEATURE_DROPOUT)
        fine = self.stem(image - 0.5)
        pixels = self.pixels(fine)
        quarter = pixels + self.bones(_draw_bones(xy, score, pixels).to(pixels))
        eighth = self.down[0](quarter)
        x = self.down[1](eighth)
        x = self.attention(x + F.interpolate(self.project(features), x.shape[-2:], mode="bilinear"))
        whole = torch.cat((x.mean(dim=(2, 3)), xy.flatten(1).to(x), score.to(x)), dim=1)
        inside, facing = at_least_float32(self.summary(whole)).split(NUM_FOUND_JOINTS, dim=1)
        levels = []
        for before, after, skip in zip(self.before, self.after, (eighth, quarter, fine)):
            x = after(F.interpolate(before(x), skip.shape[-2:], mode="nearest") + skip)
            levels.append(x)

        coarse = at_least_float32(self.coarse_head(levels[1]))
        shown, shapes, depth_maps = coarse.split((1 + len(PARTS), len(PARTS), len(PARTS)), dim=1)
        maps = at_least_float32(self.fine_head(x)) + enlarge(shown, x.shape[-2:])
        weights = shapes.detach().sigmoid()
        depths = (weights * depth_maps).sum(dim=(2, 3)) / (weights.sum(dim=(2, 3)) + MIN_AREA)
        extra = {"shapes": shapes, "depths": depths, "inside": inside, "facing": facing}
        return Encoding(maps=maps, extra=extra)

    def example(self, make: Example) -> tuple[Any, ...]:
        """Return inputs for ``registry.check``."""
        features = make.maps(make.node["features"], stride=16)
        xy, score = make.uniform(NUM_FOUND_JOINTS, 2, low=-1), make.uniform(NUM_FOUND_JOINTS)
        landmarks = Landmarks(xy=xy, score=score)
        return make.image(), Pose(
            encoding=Encoding(features=features), landmarks=landmarks, drawn=make.maps()
        )


def _draw_bones(xy: Tensor, score: Tensor, like: Tensor) -> Tensor:
    """Return narrow and wide lines (B, 2 E, h, w), each as strong as its joints are sure."""
    distances = squared_distances(xy, BONES, like.shape[2], like.shape[3])
    starts, ends = map(list, zip(*BONES))
    strengths = torch.minimum(score[:, starts], score[:, ends]).sqrt()[..., None, None]
    lines = [strengths / (1 + distances / radius**2).square() for radius in BONE_RADII]
    return torch.cat(lines, dim=1).contiguous(memory_format=torch.channels_last)
