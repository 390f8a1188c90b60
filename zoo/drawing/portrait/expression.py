"""Carry the expression of a tracked face over to another: its flow, and its teeth and eyelids.

Lengths are in coordinates of the face window, which is 2 wide.
"""

from collections.abc import Sequence

import torch
from torch import Tensor

from components.ops.affine import inverse
from components.ops.grid import plane
from components.ops.image.rescale import enlarge
from components.ops.image.windows import ellipse
from components.ops.warp import warp
from zoo.drawing.portrait.colours import ColourTransfer, blur, ramp
from zoo.drawing.portrait.face_finding import Face, face_weights
from zoo.drawing.portrait.face_tracking import TrackedFace
from zoo.drawing.portrait.feature_matching import STIFFNESS, fit_map

MOVING_REGION = ((0.0, 0.0), 0.7, 0.8, 0.25)  # an ellipse: centre, half axes and softness
EYE_SHAPE = (0.2, 0.11, 0.5)  # half axes and softness of a painted eye; glasses lie further out
EYELID_GAIN = 1.25  # a lid is smaller than the patches of the flow, which underrates its motion
MOUTH_HALF_WIDTH = 0.77  # of the painted mouth, in distances of its corners
MOUTH_SHAPE = (0.24, 0.3)  # its half height and softness
MOUTH_OFFSET = (0.0, 0.06)  # of its centre from the lips, since the jaw drops
MAX_SCALE_CHANGE = 0.4  # of the flow, from the clip's face to the picture's
TEETH_PALENESS = (1.15, 1.35)  # relative to the skin's: where teeth begin, and where they are sure
MIN_BRIGHTNESS = 0.05  # keeps the noise of a dark clip from counting as a change
# standard deviations of Gaussians
SCALE_BLUR = 0.15
SKIN_FLOW_BLUR = 0.08
EYE_ERROR_BLUR = 0.031
MOUTH_ERROR_BLUR = 0.015
EDGE_BLUR = 0.02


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
        self._eye_error = eye_error
        self._mouth_error = mouth_error
        self._mouth_stretch = mouth_stretch
        size = image.shape[-1]
        self._pixels = plane(size, size, like=image)
        weights = face_weights(face.features.shape[-1], image)
        shifts, _ = fit_map(face.features, driving_face.features, weights, STIFFNESS)
        self._grid = self._pixels + enlarge(shifts, (size, size)).movedim(1, -1)
        self._scale = _flow_scale(shifts, size) * ellipse(self._pixels, *MOVING_REGION)
        self._eyes, self._mouth = _painted_regions(face, self._pixels)
        self._scale[1] *= 1 + (EYELID_GAIN - 1) * self._eyes

        skin = face_weights(size, image) * (1 - self._eyes)
        aligned = warp(driving_image, self._grid, padding="border")
        self._colours = ColourTransfer(image, aligned, skin)
        middle = self._colours.driving_light[..., size // 2, size // 2]
        self._brightness = 2 * float(middle.mean()) + MIN_BRIGHTNESS
        paleness = image.amin(dim=1, keepdim=True) / self._colours.light.amin(dim=1, keepdim=True)
        self._teeth = (2 * blur(ramp(paleness, TEETH_PALENESS), EDGE_BLUR)).clamp_max(1)

    def __call__(self, tracked: TrackedFace) -> tuple[Tensor, Tensor]:
        """Return the flow (1, 2, S, S) and the paint (1, 4, S, S) of the picture's face window.

        The moved picture x becomes (1 - a) x + c, where c are three channels of the paint and a is
        its last. The paint is 0 outside the eyes and the mouth.
        """
        maps = torch.cat((tracked.flow, tracked.image, tracked.image - tracked.explained), dim=1)
        flow, image, new = warp(maps, self._grid, padding="border").split((2, 3, 3), dim=1)
        error = new.abs().mean(dim=1, keepdim=True) / self._brightness
        stretch = -torch.gradient(flow[:, 1:], spacing=2 / flow.shape[2], dim=2)[0]
        eyes = self._eyes * ramp(blur(error, EYE_ERROR_BLUR), self._eye_error)
        is_new = ramp(self._colours.contrast * blur(error, MOUTH_ERROR_BLUR), self._mouth_error)
        is_open = ramp(blur(stretch, EDGE_BLUR), self._mouth_stretch)
        mouth = self._mouth * torch.maximum(is_new, is_open)
        colours = eyes * self._colours.eyes(image) + mouth * self._colours.mouth(image)

        # Skin that slides under the rim of glasses would leave its crease in the picture.
        flow = torch.lerp(blur(flow, SKIN_FLOW_BLUR), flow, self._eyes + self._mouth)
        flow = (self._scale * flow).sum(dim=1)[None]

        # Lesser changes are added, but not to the picture's own teeth, which would turn green.
        teeth = warp(self._teeth, self._pixels + flow.movedim(1, -1))
        region = self._eyes + self._mouth * (1 - teeth)
        colours += (1 - eyes - mouth) * region * self._colours.contrast * self._colours.skin(new)
        return flow, torch.cat((colours, eyes + mouth), dim=1)


def _flow_scale(shifts: Tensor, size: int) -> Tensor:
    """Return the matrices (2, 2, S, S) that scale a flow as a map (1, 2, n, n) scales the face."""
    slopes = torch.gradient(blur(shifts, SCALE_BLUR)[0], spacing=2 / shifts.shape[-1], dim=(2, 1))
    change = enlarge(torch.stack(slopes, dim=1), (size, size)).permute(2, 3, 0, 1)
    jacobian = change.clamp(-MAX_SCALE_CHANGE, MAX_SCALE_CHANGE) + torch.eye(2).to(shifts)
    return inverse(jacobian).permute(2, 3, 0, 1).contiguous()


def _painted_regions(face: Face, pixels: Tensor) -> tuple[Tensor, Tensor]:
    """Return the weights (S, S) of a face's eyes and of its mouth, at pixels (S, S, 2)."""
    right_eye, left_eye, _, right_corner, left_corner, lips, _ = face.points
    eyes = ellipse(pixels, right_eye, *EYE_SHAPE).maximum(ellipse(pixels, left_eye, *EYE_SHAPE))
    half_width = MOUTH_HALF_WIDTH * float((left_corner - right_corner).norm())
    mouth = ellipse(pixels, lips + lips.new_tensor(MOUTH_OFFSET), half_width, *MOUTH_SHAPE)
    return eyes, mouth * (1 - eyes)
