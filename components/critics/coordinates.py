"""A critic of poses that sees their coordinates instead of a drawing."""

import torch
from torch import Tensor, nn

from registry.contract import Judgement
from registry.ports import Port, Ports
from registry.roles import CRITICS
from registry.testing.example_inputs import Example

INPUT_GAIN = 6.0  # brings the usual deviations from the mean pose to about 1
LEAKY_SLOPE = 0.2


@CRITICS.register_module("critics/coordinates")
class Coordinates(nn.Module):
    """An MLP on a pose's deviation from the prior's mean pose, invariant to translation.

    Args:
        in_channels: 2 K, as ``rasterizers/coordinates`` gives them.
        width: channels of the two hidden layers.
        noise: standard deviation of the Gaussian noise added in training, in normalized
            coordinates. It keeps the critic from memorising a few poses.

    Shapes:
        (B, in_channels, 1, 1) -> Judgement with one score (B, 1)
    Source: keypointgan eq 5
    Differs: the paper's critic sees patches of a skeleton image
    """

    reads: Ports = (Port("sample", channels="in_channels", layout="vector"),)
    mean_pose: Tensor

    def __init__(self, *, in_channels: int, width: int = 128, noise: float = 0.04) -> None:
        super().__init__()
        self.in_channels = in_channels
        self.noise = noise
        self.register_buffer("mean_pose", torch.zeros(in_channels // 2, 2))
        self.net = nn.Sequential(
            nn.Linear(in_channels, width),
            nn.LeakyReLU(LEAKY_SLOPE),
            nn.Linear(width, width),
            nn.LeakyReLU(LEAKY_SLOPE),
            nn.Linear(width, 1),
        )

    def forward(self, image: Tensor, condition: Tensor | None = None) -> Judgement:
        deviation = image.reshape(len(image), -1, 2) - self.mean_pose  # (B, K, 2)
        if self.training:
            deviation = deviation + self.noise * torch.randn_like(deviation)
        centred = deviation - deviation.mean(dim=1, keepdim=True)
        return Judgement(scores=(self.net(INPUT_GAIN * centred.flatten(1)),))

    def learn_prior_poses(self, poses: Tensor) -> None:
        """Store the mean of the prior's poses (N, K, 2)."""
        self.mean_pose.copy_(poses.mean(dim=0))

    def example(self, make: Example) -> tuple[Tensor]:
        return (make.uniform(self.in_channels, 1, 1, low=-1),)
