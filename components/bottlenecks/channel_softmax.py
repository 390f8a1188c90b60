"""Zhang et al.'s bottleneck: at every pixel, landmarks and background compete."""

from torch import Tensor, nn

from components.ops.confidence import concentration
from components.ops.gaussians import circular, moments, positive_definite
from components.ops.image.isotropic import aspect_ratio, isotropic_variance
from components.ops.part_pooling import regions
from registry.contract import Landmarks
from registry.ports import Port, Ports
from registry.roles import BOTTLENECKS
from registry.testing.example_inputs import Example


@BOTTLENECKS.register_module("bottlenecks/channel_softmax")
class ChannelSoftmax(nn.Module):
    """Softmax over the channels (background last), then the moments of each landmark's heatmap.

    Args:
        num_landmarks: K.

    Shapes:
        maps (B, K + 1, h, w) of logits -> Landmarks with xy, cov, score and prob (B, K, h, w)
    Range:
        covariances are isotropic in pixels, with a standard deviation that is the mean of those
        along x and y; scores in (0, 1]: how concentrated a map is; not calibrated
    Source: zhang sec 3
    Differs: maps are normalised in log space; the official code adds 1e-6 to the
        sums, and loses landmarks that cover almost no area
    """

    reads: Ports = (
        Port("maps", channels=lambda sizes: (sizes.arguments["num_landmarks"] + 1,), layout="map"),
    )
    fills = ("cov", "prob", "score")

    def __init__(self, *, num_landmarks: int) -> None:
        super().__init__()
        self.num_landmarks = num_landmarks

    def forward(self, maps: Tensor) -> Landmarks:
        prob = regions(maps)[:, : self.num_landmarks]
        xy, cov = moments(prob)
        variances = cov.diagonal(dim1=-2, dim2=-1)
        aspect = aspect_ratio(prob)
        variance = isotropic_variance(variances, aspect)[..., None, None]
        isotropic = variance * circular(xy, 1.0, aspect)
        score = concentration(variances.sum(dim=-1))
        return Landmarks(xy=xy, cov=positive_definite(isotropic), score=score, prob=prob)

    def example(self, make: Example) -> tuple[Tensor, ...]:
        return (make.maps(self.num_landmarks + 1),)
