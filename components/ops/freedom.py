"""How much a network may change a picture that it warps."""

from torch import Tensor

from components.ops.grid import at_least_float32

HALF_FREEDOM = 0.05  # the largest displacement at which a network has half of its influence


def freedom(displacements: Tensor) -> Tensor:
    """Return how far a network may depart from plain warping: 0 if nothing moves, and at most 1.

    A picture in its own pose then stays as it is, even if it is unlike the training images.

    Shapes:
        (B, ...) -> (B, 1, 1, 1), without gradient
    """
    largest = at_least_float32(displacements).detach().abs().flatten(1).amax(dim=1)
    return (largest / (largest + HALF_FREEDOM))[:, None, None, None]
