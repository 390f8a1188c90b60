"""Give the pixels of one face the light and colours of another."""

from collections.abc import Sequence

import torch
from torch import Tensor

from components.ops.grid import axis
from components.ops.image.windows import smoothstep

LIGHT_BLUR = 0.15  # in the face window, which is 2 wide
BLACK_LEVEL = 0.02  # is added to a colour before dividing by it
MIN_WEIGHT = 1e-3  # keeps a weighted mean defined everywhere
MAX_SIGMAS = 6  # further out, a Gaussian has denormal values, which are slow
GAIN_RANGE = (0.1, 4.0)
CONTRAST_RANGE = (1.0, 1.6)  # of the picture, relative to the clip
DETAIL_BLUR = 0.02  # contrast is measured without finer detail, which is sharpness or noise
MIN_FULL_CHROMA = 0.6  # of the clip's chroma; only a picture with less fades what it borrows
EYELID_CHROMA = 0.4  # the share of its own hue that a borrowed eye keeps
TEETH_CHROMA = 4.0  # teeth take the skin's hue only in a picture that has hardly any other
TEETH_WHITENESS = (1.05, 1.25)  # relative to the skin's: where teeth begin, and where they are sure


def blur(maps: Tensor, sigma: float) -> Tensor:
    """Blur maps (..., S, S) of a window by a Gaussian; ``sigma`` is in its coordinates."""
    places = axis(maps.shape[-1], like=maps)
    distances = (places[:, None] - places).abs() / sigma
    kernel = (-distances.clamp_max(MAX_SIGMAS).square() / 2).softmax(dim=1).to(maps)
    return kernel @ maps @ kernel.T


def local_mean(maps: Tensor, weights: Tensor, sigma: float) -> Tensor:
    """Blur maps (B, C, S, S), in which each place counts by its weight (S, S)."""
    weights = weights + MIN_WEIGHT
    return blur(maps * weights, sigma) / blur(weights, sigma)


def ramp(values: Tensor, limits: Sequence[float]) -> Tensor:
    """Return 0 below the first limit and 1 above the second, with a smooth rise between."""
    low, high = limits
    return smoothstep((values - low) / (high - low))


class ColourTransfer:
    """Recolours a clip's face as a picture's, so that a grey or tinted picture stays so.

    A pixel is split into its *shade*, which is its brightness relative to the skin around it, and
    its *chroma*, by which it differs from skin of that shade.

    Args:
        image: (1, 3, S, S), the picture's face window.
        driving_image: (1, 3, S, S), that of the clip's reference frame, aligned with it.
        skin: (S, S), the weight of each place in the estimate of the light.

    Attributes:
        light: (1, 3, S, S), the colour of the picture's skin around each place.
        driving_light: the same for the clip.
        contrast: the factor by which the picture's face has more of it than the clip's.
    """

    def __init__(self, image: Tensor, driving_image: Tensor, skin: Tensor) -> None:
        self.light = local_mean(image, skin, LIGHT_BLUR) + BLACK_LEVEL
        self.driving_light = local_mean(driving_image, skin, LIGHT_BLUR) + BLACK_LEVEL
        self._gain = (self.light / self.driving_light).clamp(*GAIN_RANGE)
        own = _measure_variation(image, self.light, skin)
        borrowed = _measure_variation(self._gain * driving_image, self.light, skin)
        contrast, saturation = own / (borrowed + MIN_WEIGHT)
        self.contrast = float(contrast.clamp(*CONTRAST_RANGE))
        self._saturation = float((saturation / MIN_FULL_CHROMA).clamp_max(1))

    def skin(self, image: Tensor, chroma: float = 1.0) -> Tensor:
        """Recolour pixels (1, 3, S, S) of the clip, or differences of them."""
        shaded = self.light * _shade(image, self.driving_light)
        return torch.lerp(shaded, self._gain * image, min(chroma * self._saturation, 1))

    def eyes(self, image: Tensor) -> Tensor:
        """Recolour pixels (1, 3, S, S) of the clip's eyes."""
        return self.skin(image, EYELID_CHROMA) * self._darkening(image)

    def mouth(self, image: Tensor) -> Tensor:
        """Recolour pixels (1, 3, S, S) of the clip's mouth."""
        teeth = ramp(_whiteness(image) / _whiteness(self.driving_light), TEETH_WHITENESS)
        # Teeth take the light of the picture, but not all the darkness of its skin.
        brightening = self._gain.mean(dim=1, keepdim=True) ** (-teeth / 2)
        colours = torch.lerp(self.skin(image), self.skin(image, TEETH_CHROMA), teeth)
        return colours * brightening * self._darkening(image)

    def _darkening(self, image: Tensor) -> Tensor:
        """Without the picture's deeper shadows, lashes and an open mouth would look like skin."""
        return _shade(image, self.driving_light).clamp(0, 1).pow(self.contrast - 1)


def _shade(image: Tensor, light: Tensor) -> Tensor:
    return image.mean(dim=1, keepdim=True) / light.mean(dim=1, keepdim=True)


def _measure_variation(image: Tensor, light: Tensor, weights: Tensor) -> Tensor:
    """Return (2,): how much the shade of a face varies, and how much chroma it has."""
    image = blur(image, DETAIL_BLUR) + BLACK_LEVEL
    shade = _shade(image, light)
    chroma = image - shade * light
    return torch.stack([(each.abs() * weights).sum() for each in (shade - 1, chroma)])


def _whiteness(image: Tensor) -> Tensor:
    """Return (B, 1, S, S): 1 for a grey pixel, and near 0 for a saturated one."""
    lowest, highest = torch.aminmax(image + BLACK_LEVEL, dim=1, keepdim=True)
    return lowest / highest
