"""Draw a picture whose head and face have moved, at its own size and over its still background."""

import torch
from torch import Tensor
from torch.nn import functional as F
from torchvision.transforms.v2.functional import gaussian_blur

from components.ops.grid import plane
from components.ops.image import windows
from components.ops.image.foreground_mask import dilate
from components.ops.image.inpaint import push_pull
from components.ops.image.windows import cut, ellipse
from components.ops.warp import warp
from registry.protocols import Compositor, Encoder
from zoo.drawing.portrait.face_finding import FACE_WINDOW, encode, face_window

REACH = 1.3  # in the head window: nothing moves beyond this, and the head moves freely up to 1
NECK = (0.5, 1.0)  # between these heights, the head's motion fades into the still shoulders
SIZE = 256  # of the mask, in pixels
NEIGHBOURS, TEMPERATURE = 3, 0.05  # of the comparison of a feature with those of known places
MIN_CONTRAST = 0.1  # of colours in [0, 1]; with less, the features decide
MAX_BORDER_SHARE = 0.25  # of the picture's side
MIN_BORDER_CONTRAST = 0.06  # of colours in [0, 1]; less is noise
MAX_STRAY_SHARE = 0.05  # of a border's line, which may have another colour
MIN_EDGE_SHARE = 0.6  # of the line after a border, which must have another; hair alone has less
BLUR_PIXELS = 2  # over which a border's colour bleeds into the picture


class HeadWarper:
    """Renders one picture. Only the box around its head costs time, and a plain border stays still.

    Args:
        source: (1, 3, H, W) in [0, 1].
        head: (2, 3), its head window.
        encoder: gives the features that tell the person from the background.
        compositor: lays the moved person over the picture.
    """

    def __init__(
        self, source: Tensor, head: Tensor, encoder: Encoder, compositor: Compositor
    ) -> None:
        self._picture = source
        self._compositor = compositor
        inner = inner_box(source[0])
        left, top, width, height = inner
        self._inner = (..., slice(top, top + height), slice(left, left + width))
        head = windows.compose(windows.invert(windows.of_box(inner, source)), head)
        source = source[self._inner]
        self._source = source
        mask = head_mask(source, head, encode(encoder, source, head))
        box = windows.bounding_box(windows.compose(head, windows.square(0, 0, REACH, head)), source)
        self._box = (..., *box)
        pixels = plane(height, width, like=source)
        places = windows.apply(windows.invert(head), pixels[box])
        self._hole = warp(mask, places[None], padding="border")
        # It is opaque all over the hole, so that a head at rest gives the picture itself.
        self._opacity = F.avg_pool2d(dilate(mask, 2), 3, 1, 1, count_include_pad=False)
        self._motion_weight = windows.smoothstep((NECK[1] - places[..., 1:]) / (NECK[1] - NECK[0]))
        outside = places.abs().amax(dim=-1, keepdim=True)
        self._motion_weight *= windows.smoothstep((REACH - outside) / (REACH - 1))
        self._head = head
        self._places = places
        self._to_face = windows.invert(face_window(head))

    def __call__(self, motions: Tensor, flows: Tensor, paints: Tensor) -> Tensor:
        """Return the picture in T poses.

        Args:
            motions: (T, 2, 3), from the moved head window to the one at rest.
            flows, paints: (T, 2, S, S) and (T, 4, S, S), as ``ExpressionTransfer`` gives them.

        Shapes:
            -> (T, 3, H, W)
        """
        foreground = torch.cat([self._move(*pose) for pose in zip(motions, flows, paints)])
        source = self._source[self._box]
        blended, _ = self._compositor(foreground, foreground[:, 3:], source, self._hole)
        renders = self._picture.repeat(len(motions), 1, 1, 1)
        renders[self._inner][self._box] = blended
        return renders

    def _move(self, motion: Tensor, flow: Tensor, paint: Tensor) -> Tensor:
        """Return the colours and the opacity (1, 4, h, w) of the person in the box."""
        targets = windows.apply(motion, self._places)
        rest = torch.lerp(self._places, targets, self._motion_weight)[None]
        maps = warp(torch.cat((flow, paint))[None], windows.apply(self._to_face, rest))
        shifts, colours, alpha = maps.split((2, 3, 1), dim=1)
        rest = rest + FACE_WINDOW[2] * shifts.movedim(1, -1)
        moved = warp(self._source, windows.apply(self._head, rest), "border", mode="bicubic")
        colours = torch.addcmul(colours, moved, 1 - alpha).clamp_(0, 1)
        return torch.cat((colours, warp(self._opacity, rest, padding="border")), dim=1)


def head_mask(picture: Tensor, head: Tensor, features: Tensor) -> Tensor:
    """Return where a head window shows its person, with a narrow margin.

    Face, neck and chest are certain to be the person, and the upper corners are not. Any other
    place, such as hair or a hat, goes with those whose features it resembles more.

    Shapes:
        (1, 3, H, W) in [0, 1], the window (2, 3), its features (1, C, n, n) of length 1
        -> (1, 1, SIZE, SIZE) of 0 and 1
    """
    size, image = SIZE, cut(picture, head, SIZE)
    places = plane(features.shape[-2], features.shape[-1], like=image)
    x, y = places.unbind(dim=-1)
    is_person = (_core(places) > 0.5) | ((x.abs() < 0.15) & (y > 0))
    is_other = (ellipse(places, (0.0, 0.1), 0.85, 1.0, 0.01) == 0) & (y < 0.3)
    vectors = features[0].flatten(1).T
    to_person, to_other = (
        (vectors @ vectors[seeds.flatten()].T)
        .topk(min(NEIGHBOURS, int(seeds.sum())))
        .values.mean(dim=1)
        for seeds in (is_person, is_other)
    )
    scores = ((to_person - to_other) / TEMPERATURE).sigmoid()
    rough = F.interpolate(scores.view(1, 1, *x.shape), size, mode="bicubic").clamp(0, 1)

    # Near the outline, a pixel belongs to the side whose nearby colour it has.
    reach, inside = size // len(x), (rough > 0.5).to(image)
    sure, possible = 1 - dilate(1 - inside, 2 * reach), dilate(inside, reach)
    sure = torch.maximum(sure, _core(plane(size, size, like=image)))
    person, other = push_pull(image, sure), push_pull(image, 1 - possible)
    contrast = (person - other).square().sum(dim=1, keepdim=True)
    along = ((image - other) * (person - other)).sum(dim=1, keepdim=True)
    alpha = ((along + MIN_CONTRAST**2 * rough) / (contrast + MIN_CONTRAST**2)).clamp(0, 1)
    alpha = gaussian_blur(torch.maximum(alpha * possible, sure), [5, 5])
    return dilate((alpha > 0.25).to(image), max(size // 100, 1))


def _core(places: Tensor) -> Tensor:
    """Return 1 at those places (..., 2) of a head window that every head covers."""
    return ellipse(places, (0.0, -0.03), 0.3, 0.54, 0.01)


def inner_box(image: Tensor) -> tuple[int, int, int, int]:
    """Return left, top, width and height of an image (3, H, W) in [0, 1] without its border."""
    height, width = image.shape[-2:]
    top, bottom = _measure_borders(image)
    left, right = _measure_borders(image[:, top : height - bottom].mT)
    return left, top, width - left - right, height - top - bottom


def _measure_borders(image: Tensor) -> tuple[int, int]:
    """Return the number of rows of the upper and the lower border."""
    count = int(MAX_BORDER_SHARE * image.shape[1])
    if count <= BLUR_PIXELS:
        return 0, 0
    return _count_border_rows(image[:, :count]), _count_border_rows(image[:, -count:].flip(1))


def _count_border_rows(rows: Tensor) -> int:
    """Return how many of the first rows (3, h, W) have one colour, if a straight edge ends them."""
    colour = rows[:, :1].median(dim=2, keepdim=True).values
    shares = ((rows - colour).abs().amax(dim=0) > MIN_BORDER_CONTRAST).float().mean(dim=1).tolist()
    plain = next((row for row, share in enumerate(shares) if share > MAX_STRAY_SHARE), 0)
    has_edge = max(shares[plain : plain + BLUR_PIXELS]) >= MIN_EDGE_SHARE
    return plain + BLUR_PIXELS if plain and has_edge else 0
