"""Pre-training of KeypointGAN's regressor: rasterize a prior pose and regress its landmarks."""

from torch import nn

from components.rendering.select_limbs import select_limbs
from components.training.parameter_groups import group_parameters
from registry.card_text import CardText
from registry.contract import Batch, Landmarks, Outputs, need
from registry.protocols import Bottleneck, Rasterizer
from registry.roles import PIPELINES


@PIPELINES.register_module("pipelines/pose_autoencoder")
class PoseAutoencoder(nn.Module):
    """rasterizer -> bottleneck, on prior poses alone, without images.

    Args:
        rasterizer: maps landmarks to the drawn pose (beta).
        bottleneck: maps the drawn pose to landmarks (eta).

    Source: keypointgan eq 7; keypointgan sec F.2
    """

    card_text = CardText(is_unsupervised=True)
    task = "pose-regression"
    fills = frozenset({"prior_drawn", "prior_landmarks"})

    def __init__(self, *, rasterizer: Rasterizer, bottleneck: Bottleneck) -> None:
        super().__init__()
        self.rasterizer = rasterizer
        self.bottleneck = bottleneck

    def forward(self, batch: Batch) -> Outputs:
        """Rasterize the prior poses and regress their landmarks."""
        poses = need(batch, "poses")
        drawn = self.rasterizer(Landmarks(xy=poses))
        return Outputs(prior_drawn=drawn, prior_landmarks=self.bottleneck(drawn))

    def limbs(self) -> list[tuple[int, int]]:
        """Return the limbs that the rasterizer draws."""
        return select_limbs(self.rasterizer.edges())

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the bottleneck's parameters, and those of the rasterizer if it has any."""
        return group_parameters(self, bottleneck=[self.bottleneck])
