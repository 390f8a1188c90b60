"""SAM 2 of the transformers library, which redraws a rough mask.

Its paper is Ravi et al., SAM 2: Segment Anything in Images and Videos, 2024.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
from torch.nn import functional as F

from components.layers.pretrained.backbone import HUB_FILENAME, parse_hub_weights
from components.layers.pretrained.feature_stages import IMAGENET_NORMALIZATION
from registry.errors import ConfigError, format_error
from registry.io.downloads import MissingWeightsError, hub_file
from registry.type_aliases import Array

# Pixels. It was trained at 1024, but a crop has no more detail, and this has a quarter of them.
INPUT_SIZE = 512
MASK_SIZE = 256
FEATURE_STRIDES = (4, 8, 16)


class Segmenter:
    """SAM 2 for single images.

    Args:
        source: ``hf:OWNER/REPO[@REVISION]``, or a folder of ``save_pretrained``.

    Raises:
        ConfigError: the files are unavailable, or hold no SAM 2.
    """

    def __init__(self, source: str) -> None:
        from safetensors.torch import load_file
        from transformers import Sam2Config, Sam2Model

        config_file, weights_file = (_find(source, name) for name in ("config.json", HUB_FILENAME))
        try:
            config: Any = Sam2Config.from_json_file(config_file)
            config.prompt_encoder_config.image_size = INPUT_SIZE
            sizes = [[INPUT_SIZE // stride] * 2 for stride in FEATURE_STRIDES]
            config.vision_config.backbone_feature_sizes = sizes
            self.model: Any = Sam2Model(config).eval()
            # the file also holds the memory of the model for videos
            missing = self.model.load_state_dict(load_file(weights_file), strict=False).missing_keys
        except (MemoryError, OSError):
            raise
        except Exception as error:  # of the library's checks of a config, or of safetensors
            raise ConfigError(f"'{source}' holds no SAM 2: {format_error(error)}") from error
        if missing:
            raise ConfigError(f"'{source}' holds no SAM 2: it lacks '{missing[0]}'.")

    @torch.no_grad()
    def redraw(self, image: Array, rough: Array) -> tuple[Array, float]:
        """Return the mask that is most like a rough one, and their IoU.

        Shapes:
            (H, W, 3) uint8 RGB, (h, w) bool -> (MASK_SIZE, MASK_SIZE) bool; all show one window
        """
        resized = cv2.resize(image, (INPUT_SIZE, INPUT_SIZE), interpolation=cv2.INTER_CUBIC)
        mean, std = (torch.tensor(IMAGENET_NORMALIZATION[key]) for key in ("mean", "std"))
        pixels = ((torch.from_numpy(resized) / 255 - mean) / std).permute(2, 0, 1)
        reference = cv2.resize(rough.astype(np.float32), (MASK_SIZE, MASK_SIZE)) > 0.5
        left, top, width, height = cv2.boundingRect(reference.astype(np.uint8))
        box = torch.tensor([left, top, left + width, top + height]) * INPUT_SIZE / MASK_SIZE
        outputs = self.model(pixel_values=pixels[None], input_boxes=box[None, None])
        logits = F.interpolate(outputs.pred_masks[0], MASK_SIZE, mode="bilinear")[0]
        candidates = logits.numpy() > 0
        unions = (candidates | reference).sum(axis=(1, 2)).clip(1)
        agreements = (candidates & reference).sum(axis=(1, 2)) / unions
        return candidates[agreements.argmax()], float(agreements.max())


def _find(source: str, name: str) -> Path:
    if repository := parse_hub_weights(source):
        return hub_file(*repository, name)
    if not Path(source, name).is_file():
        raise MissingWeightsError(
            f"there is no '{Path(source, name)}'. Give the folder of a SAM 2."
        )
    return Path(source, name)
