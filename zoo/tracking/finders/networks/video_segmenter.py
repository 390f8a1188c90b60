"""SAM 2's video model of the transformers library, which follows one object by its memory.

Its paper is Ravi et al., SAM 2: Segment Anything in Images and Videos, 2024.
"""

from collections.abc import Sequence
from contextlib import nullcontext
from functools import cache
from typing import Any

import torch

from registry.runtime.device import select_device
from registry.runtime.precision import BFLOAT16, list_precisions
from registry.type_aliases import Array
from zoo.tracking.finders.networks.segmenter import KIND, resize_config
from zoo.tracking.finders.networks.transformers_files import (
    CONFIG_FILE,
    fetch_model,
    load_model,
    loading,
    to_input,
)

# The accuracy of both sizes was measured. The trained ones, 1024 pixels and
# seven memories, are 13 times the work.
SIZE = 448  # pixels; the windows of its attention divide this without padding
FAST_SIZE = 384  # takes a third less time, for one point of IoU
# Tokens along a window of attention in each stage. The trained ones would pad this size to 448.
TRAINED_WINDOWS = [8, 4, 14, 7]
FAST_WINDOWS = [8, 4, 12, 6]
NUM_MEMORIES = 3  # of 7: the prompted image, and the last two
POINT_LABEL = 1
CORNER_LABELS = (2, 3)
OBJECT = 0


class VideoSegmenter:
    """Draws an object in one image by a prompt, and in the following ones by its memory.

    Args:
        source: ``hf:OWNER/REPO[@REVISION]``, or a folder of ``save_pretrained``.
        image_size: side S of its input; by default 448 on a device that is fast at bfloat16, in
            which it then computes, and otherwise 384.

    Raises:
        ConfigError: the files are unavailable, or hold no SAM 2.
    """

    def __init__(self, source: str, image_size: int | None = None) -> None:
        device = select_device()
        self._autocasts = BFLOAT16 in list_precisions(device)
        self.image_size = image_size or (SIZE if self._autocasts else FAST_SIZE)
        folder = fetch_model(source, KIND)
        with loading(source, KIND):
            from transformers import Sam2VideoConfig, Sam2VideoModel

            config = Sam2VideoConfig.from_json_file(folder / CONFIG_FILE)
            backbone = config.vision_config.backbone_config
            windows = list(backbone.window_size_per_stage)
            if self.image_size == FAST_SIZE and windows == TRAINED_WINDOWS:
                backbone.window_size_per_stage = FAST_WINDOWS
            model = load_model(Sam2VideoModel, folder, resize_config(config, self.image_size))
        self.model = model.to(device)
        self.model.num_maskmem = min(NUM_MEMORIES, self.model.num_maskmem)
        _cache_position_embeddings(self.model.vision_encoder)
        self._session: Any = None

    def start(self, image: Array, corners: Sequence[Array], points: Sequence[Array]) -> Array:
        """Forget any earlier object, and return the logits (S / 4, S / 4) of a new one.

        Args:
            image: (H, W, 3) uint8 RGB.
            corners: the top left and the bottom right of its box, or nothing.
            points: on the object. Like the corners, they are (x, y) in shares of the image.
        """
        from transformers import Sam2VideoInferenceSession

        device = self.model.device
        self._session = Sam2VideoInferenceSession(
            inference_device=device,
            inference_state_device=device,
            video_storage_device=device,
            dtype=torch.float32,
        )
        xy = torch.tensor([each.tolist() for each in (*corners, *points)]) * self.image_size
        labels = torch.tensor([*CORNER_LABELS[: len(corners)], *[POINT_LABEL] * len(points)])
        inputs = {"point_coords": xy[None, None], "point_labels": labels[None, None].int()}
        self._session.add_point_inputs(self._session.obj_id_to_idx(OBJECT), 0, inputs)
        self._session.obj_with_new_inputs = [OBJECT]
        return self.follow(image, 0)

    def follow(self, image: Array, step: int) -> Array:
        """Return the object's logits in an image, which are all negative if it is not there.

        Args:
            image: (H, W, 3) uint8 RGB.
            step: counts from the prompted image. Only earlier steps are remembered, so one can be
                repeated, and counting anew follows the object in the other direction.
        """
        session = self._session
        pixels = to_input(image, (self.image_size, self.image_size), self.model.device)
        autocast = torch.autocast(pixels.device.type, torch.bfloat16) if self._autocasts else None
        with autocast or nullcontext():
            logits = self.model(session, frame_idx=step, frame=pixels).pred_masks[0, 0]
        # The library keeps all images and results, which a long recording has no room for.
        session.processed_frames.clear()
        session.cache.clear_all()
        forgotten = step - self.model.config.max_object_pointers_in_encoder
        session.output_dict_per_obj[OBJECT]["non_cond_frame_outputs"].pop(forgotten, None)
        return logits.float().cpu().numpy()


def _cache_position_embeddings(encoder: Any) -> None:
    """Compute these once for each size; the library spends a tenth of each step on them."""
    sines = encoder.neck.position_encoding
    sines.forward = cache(sines.forward)
    if hasattr(encoder.backbone, "_get_pos_embed"):
        encoder.backbone._get_pos_embed = cache(encoder.backbone._get_pos_embed)
