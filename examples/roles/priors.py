"""An adversarial pose prior with instance noise."""

import torch
from torch import Tensor, nn

from components.base_pipeline import critic_scores
from registry import PRIORS
from registry.contract import CriticScores
from registry.protocols import Critic


@PRIORS.register_module("priors/example/noisy")
class Noisy(nn.Module):
    """Let a critic compare predicted and real pose images, both with Gaussian noise added.

    Args:
        critic: the discriminator; its annotation makes it a part that the config chooses.
        noise: the standard deviation; pose images are in [-1, 1].

    Shapes:
        pose_image (B, 1, H, W), prior_drawn (B, 1, H, W) -> CriticScores
    """

    def __init__(self, *, critic: Critic, noise: float = 0.1) -> None:
        super().__init__()
        self.critic = critic
        self.noise = noise

    def forward(self, pose_image: Tensor, prior_drawn: Tensor) -> CriticScores:
        fake = pose_image + self.noise * torch.randn_like(pose_image)
        real = prior_drawn + self.noise * torch.randn_like(prior_drawn)
        return critic_scores(self.critic, fake, real)
