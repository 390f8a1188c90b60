"""Carry the expression of a tracked face over to another: its flow, and its teeth and eyelids.

Lengths are in coordinates of the face window, which is 2 wide.
"""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor
from torchvision.transforms.v2.functional import gaussian_blur

from components.ops.affine import inverse
from components.ops.grid import plane
from components.ops.image.rescale import enlarge, shrink
from components.ops.image.windows import ellipse, smoothstep
from components.ops.warp import warp
from components.steps.face_finding import STIFFNESS, Face, face_weights
from components.steps.face_tracking import TrackedFace
from components.steps.feature_matching import fit_map

EYE_AXES = (0.2, 0.11)  # of the ellipse in which an eye is painted; glasses lie further out
EYELID_TINT = 0.6  # the share of a painted eye's hue that is the picture's skin's


class ExpressionTransfer:
    """Maps what happens in the face window of a clip to that of a picture.

    The clip's pixels replace the picture's where they differ from what the flow explains, and where
    the flow pulls the lips apart. Each range below says where that begins and where it is complete.

    Args:
        face, image: the picture's face, and its face window (1, 3, S, S).
        driving_face, driving_image: the same of the clip's reference frame.
        eye_error, mouth_error: ranges of the unexplained colour, for a face of medium brightness.
        mouth_stretch: range of the share of a pixel's height that the flow has added.
    """

    def __init__(
        self,
        face: Face,
        image: Tensor,
        driving_face: Face,
        driving_image: Tensor,
        eye_error: Sequence[float],
        mouth_error: Sequence[float],
        mouth_stretch: Sequence[float],
    ) -> None:
        self._ranges = eye_error, mouth_error, mouth_stretch
        size, weights = image.shape[-1], face_weights(face.features.shape[-1], image)
        shifts, _ = fit_map(face.features, driving_face.features, weights, STIFFNESS)
        self._pixels = pixels = plane(size, size, like=image)
        self._grid = pixels + enlarge(shifts, (size, size)).movedim(1, -1)
        # A larger mouth opens further, so the flow is scaled as the map scales the face.
        slopes = torch.gradient(_blur(shifts, 0.15)[0], spacing=2 / len(weights), dim=(2, 1))
        jacobian = enlarge(torch.stack(slopes, dim=1), (size, size)).permute(2, 3, 0, 1)
        scale = inverse(jacobian.clamp(-0.4, 0.4) + torch.eye(2).to(image)).permute(2, 3, 0, 1)
        self._scale = (scale * ellipse(pixels, (0.0, 0.0), 0.7, 0.8, 0.25)).contiguous()

        right_eye, left_eye, _, right, left, mouth, _ = face.points
        right_eye, left_eye = (
            ellipse(pixels, eye, *EYE_AXES, 0.5) for eye in (right_eye, left_eye)
        )
        self._eyes = torch.maximum(right_eye, left_eye)
        below, width = mouth + mouth.new_tensor((0.0, 0.06)), float((left - right).norm())
        self._mouth = ellipse(pixels, below, 0.75 * width + 0.01, 0.24, 0.3) * (1 - self._eyes)

        skin = (face_weights(size, image) * (1 - self._eyes) + 1e-3)[None, None]
        light, driving_light = (
            _blur(each * skin, 0.15) / _blur(skin, 0.15) + 0.02
            for each in (image, warp(driving_image, self._grid, padding="border"))
        )
        self._brightness = 2 * float(driving_light[..., size // 2, size // 2].mean()) + 0.05
        self._gain = (light / driving_light).clamp(0.1, 4)
        self._skin = light / driving_light.mean(dim=1, keepdim=True)
        paleness = image.amin(dim=1, keepdim=True) / light.amin(dim=1, keepdim=True)
        self._teeth = (2 * _blur(smoothstep((paleness - 1.15) / 0.2), 0.02)).clamp_max(1)
        # Teeth take the light of the picture, but not all the darkness of its skin.
        self._teeth_gain = self._gain / self._gain.mean(dim=1, keepdim=True).sqrt()
        self._skin_whiteness = _whiteness(driving_light)

    def __call__(self, tracked: TrackedFace) -> tuple[Tensor, Tensor]:
        """Return the flow (1, 2, S, S) and the paint (1, 4, S, S) of the picture's face window.

        The moved picture x becomes (1 - a) x + c, where c are three channels of the paint and a is
        its last. The paint is 0 outside the eyes and the mouth.
        """
        maps = torch.cat((tracked.flow, tracked.image, tracked.image - tracked.explained), dim=1)
        flow, image, new = warp(maps, self._grid, padding="border").split((2, 3, 3), dim=1)
        error = new.abs().mean(dim=1, keepdim=True) / self._brightness
        stretch = -torch.gradient(flow[:, 1:], spacing=2 / flow.shape[2], dim=2)[0]
        signals = _blur(error, 0.035), _blur(error, 0.015), _blur(stretch, 0.02)
        eyes, is_new, is_open = (
            smoothstep((signal - low) / (high - low))
            for signal, (low, high) in zip(signals, self._ranges)
        )
        eyes, mouth = self._eyes * eyes, self._mouth * torch.maximum(is_new, is_open)
        lids = torch.lerp(self._gain * image, self._skin * image.mean(dim=1), EYELID_TINT)
        teeth = smoothstep((_whiteness(image) / self._skin_whiteness - 1.05) / 0.2)
        colours = eyes * lids + mouth * torch.lerp(self._gain, self._teeth_gain, teeth) * image
        # Skin that slides under the rim of glasses would leave its crease in the picture.
        smooth = enlarge(_blur(shrink(flow, 32), 0.08), flow.shape[-2:])
        flow = (self._scale * torch.lerp(smooth, flow, self._eyes + self._mouth)).sum(dim=1)[None]
        # Lesser changes are added, but not to the picture's own teeth, which would turn green.
        region = self._eyes + self._mouth * (
            1 - warp(self._teeth, self._pixels + flow.movedim(1, -1))
        )
        colours += (1 - eyes - mouth) * region * self._gain * new
        return flow, torch.cat((colours, eyes + mouth), dim=1)


def _whiteness(image: Tensor) -> Tensor:
    """Return (B, 1, S, S): 1 for a grey pixel, and near 0 for a saturated one."""
    return (image.amin(dim=1, keepdim=True) + 0.01) / (image.amax(dim=1, keepdim=True) + 0.01)


def _blur(maps: Tensor, sigma: float) -> Tensor:
    """Blur maps (B, C, S, S) by a Gaussian."""
    pixels = sigma * maps.shape[-1] / 2
    side = 2 * round(2 * pixels) + 1
    across: Tensor = gaussian_blur(maps, [side, 1], [pixels, pixels])
    blurred: Tensor = gaussian_blur(across, [1, side], [pixels, pixels])
    return blurred
