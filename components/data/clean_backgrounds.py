"""The background of each clip without its subject, even if that never leaves its place."""

from collections.abc import Callable, Sequence

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.wrapped_frames import read_rgb
from components.ops.image.foreground_mask import dilate
from components.ops.image.inpaint import push_pull
from components.ops.stats.patch_features import foreground_classifier, principal_components
from registry.contract import as_encoding, need
from registry.data.feature_cache import use_feature_cache
from registry.data.loader import evenly_spaced
from registry.protocols import ClipDataset, Encoder
from registry.type_aliases import Array

FRAME_BUDGET = 192  # frames that the encoder sees, unless there are too many clips for that
FRAMES_PER_CLIP = (4, 24)  # at least and at most
NUM_COMPONENTS = 128
MARGIN = 2  # pixels around the subject's patches
TOLERANCE = 0.04  # a colour this close to the inpainted one is background
GROWTH = 12  # pixels by which the background can grow towards the subject


@torch.no_grad()
def estimate_backgrounds(
    dataset: ClipDataset, encoder: Encoder, say: Callable[[str, float], None]
) -> Array:
    """Return the background of each clip of a still camera, (C, S, S, 3) uint8.

    The subject is what the frames share and their borders do not show, in the encoder's features.

    Args:
        dataset: the clips.
        encoder: returns pretrained features as its maps, on the device of its parameters.
        say: called with the progress, as text and as a fraction of 1.

    Raises:
        ValueError: nothing in the frames differs from their borders.
    """
    clips = [frames for _, frames in dataset.clip_ranges()]
    count = int(np.clip(FRAME_BUDGET // len(clips), *FRAMES_PER_CLIP))
    device, num_encoded = next(encoder.parameters()).device, 0

    def encode(frames: Sequence[int]) -> tuple[Tensor, Tensor]:
        nonlocal num_encoded
        picks = [frames[int((i + 0.5) / count * len(frames))] for i in range(count)]
        pixels = torch.from_numpy(np.stack([read_rgb(dataset, i) for i in picks])).to(device)
        images = pixels.movedim(-1, 1).contiguous() / 255
        with use_feature_cache(None):  # each is needed once
            features = need(as_encoding(encoder(images)), "maps").movedim(1, -1)
        num_encoded += 1
        if 10 * num_encoded // len(clips) > 10 * (num_encoded - 1) // len(clips):
            say(f"backgrounds of {num_encoded}/{len(clips)} clips", num_encoded / len(clips))
        return images.cpu(), features.float().cpu()

    encoded = {i: encode(clips[i]) for i in evenly_spaced(len(clips), FRAME_BUDGET // count)}
    patches = torch.cat([features for _, features in encoded.values()])
    projection = principal_components(patches.flatten(0, 2), min(NUM_COMPONENTS, patches.shape[-1]))
    weight, bias = foreground_classifier(F.linear(patches, *projection))
    backgrounds = []
    for i, frames in enumerate(clips):
        images, features = encoded.pop(i) if i in encoded else encode(frames)
        logits = (F.linear(features, *projection) @ weight + bias)[:, None]
        is_subject = F.interpolate(logits, images.shape[-2:], mode="bilinear") > 0
        backgrounds.append(remove_subject(images, is_subject.float())[0].movedim(0, -1))
    return torch.stack(backgrounds).mul(255).round().clamp(0, 255).byte().numpy()


def remove_subject(images: Tensor, rough_masks: Tensor) -> Tensor:
    """Return the median of what the frames show beside their subject, and inpaint the rest.

    Shapes:
        (T, 3, H, W), (T, 1, H, W) of 0 and 1 -> (1, 3, H, W)
    """
    is_free = dilate(rough_masks, MARGIN) == 0
    known = is_free.any(dim=0, keepdim=True)
    image = torch.where(is_free | ~known, images, torch.nan).nanmedian(dim=0, keepdim=True).values
    known = known.to(image)
    for _ in range(GROWTH):  # the masks are as coarse as the patches
        differs = (image - push_pull(image, known)).abs().amax(dim=1, keepdim=True) > TOLERANCE
        known = torch.maximum(known, dilate(known, 1) * (1 - dilate(differs.to(image), 1)))
    return push_pull(image, known)
