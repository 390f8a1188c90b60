"""The first order motion model's bottleneck: a point and a local affine map per landmark."""

from torch import Tensor, nn

from components.layers.readout import apply_readout
from components.ops.confidence import concentration
from components.ops.gaussians import moments, spatial_softmax
from components.ops.grid import Grid, at_least_float32
from registry.contract import Landmarks
from registry.ports import Port, Ports, Sizes
from registry.protocols import Bottleneck
from registry.roles import BOTTLENECKS
from registry.testing.example_inputs import Example

IDENTITY = (1.0, 0.0, 0.0, 1.0)


def _count_maps(sizes: Sizes) -> tuple[int, ...]:
    count = sizes.arguments["num_landmarks"]
    with_matrices = (count * (1 + len(IDENTITY)), count + len(IDENTITY))
    return with_matrices if "landmarks.affine" in sizes.wanted else (*with_matrices, count)


@BOTTLENECKS.register_module("bottlenecks/affine")
class Affine(nn.Module):
    """Spatial softmax, then the expected position and affine matrix under each heatmap.

    Args:
        num_landmarks: K.
        temperature: softmax temperature.
        grid: coordinate convention of the map; ``corners`` in the official code.
        readout: optional bottleneck that computes the positions from the K logit maps instead.

    Shapes:
        (B, 5 K, h, w) or (B, K + 4, h, w), K logits then one matrix per landmark or one for all
        -> Landmarks with xy, affine, score and prob (B, K, h, w); (B, K, h, w) -> without affine
    Range:
        scores in (0, 1]: how concentrated a map is; not calibrated
    Source: fomm sec 3.1; fomm sec B
    """

    reads: Ports = (Port("maps", channels=_count_maps, layout="map", initial=IDENTITY),)
    fills = ("affine", "prob", "score")

    def __init__(
        self,
        *,
        num_landmarks: int,
        temperature: float = 0.1,
        grid: Grid = "half_pixel",
        readout: Bottleneck | None = None,
    ) -> None:
        super().__init__()
        self.readout = readout
        self.num_landmarks = num_landmarks
        self.temperature = temperature
        self.grid = grid

    def forward(self, maps: Tensor) -> Landmarks:
        logits, matrix_maps = maps[:, : self.num_landmarks], maps[:, self.num_landmarks :]
        prob = spatial_softmax(logits, self.temperature)
        xy, cov = moments(prob, self.grid)
        score = concentration(cov[..., 0, 0] + cov[..., 1, 1])
        affine = None
        if matrix_maps.shape[1]:
            # (B, K or 1, 2, 2, h, w)
            matrices = at_least_float32(matrix_maps).unflatten(1, (-1, 2, 2))
            affine = (prob[:, :, None, None] * matrices).sum(dim=(-2, -1))
        landmarks = Landmarks(xy=xy, affine=affine, score=score, prob=prob)
        return apply_readout(landmarks, self.readout, logits)

    def example(self, make: Example) -> tuple[Tensor, ...]:
        return (make.maps(5 * self.num_landmarks),)
