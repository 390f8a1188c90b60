"""SAM 2 of the transformers library, which redraws a rough mask.

Its paper is Ravi et al., SAM 2: Segment Anything in Images and Videos, 2024.
"""

from typing import Any

import cv2
import numpy as np
import torch
from torch.nn import functional as F

from registry.runtime.device import select_device
from registry.type_aliases import Array
from zoo.tracking.finders.networks.transformers_files import (
    CONFIG_FILE,
    fetch_model,
    load_model,
    loading,
    to_input,
)

KIND = "SAM 2"
TRAINED_SIZE = 1024  # pixels
CPU_SIZE = 512  # five times as fast, and about two points of IoU worse
MASK_SIZE = 256
FEATURE_STRIDES = (4, 8, 16)


class Segmenter:
    """SAM 2 for single images.

    Args:
        source: ``hf:OWNER/REPO[@REVISION]``, or a folder of ``save_pretrained``.
        image_size: side of its input; by default 1024 with CUDA, and otherwise 512.

    Raises:
        ConfigError: the files are unavailable, or hold no SAM 2.
    """

    image_size = CPU_SIZE

    def __init__(self, source: str, image_size: int | None = None) -> None:
        device = select_device()
        self.image_size = image_size or (TRAINED_SIZE if device.type == "cuda" else CPU_SIZE)
        folder = fetch_model(source, KIND)
        with loading(source, KIND):
            from transformers import Sam2Config, Sam2Model

            config = Sam2Config.from_json_file(folder / CONFIG_FILE)
            model = load_model(Sam2Model, folder, resize_config(config, self.image_size))
        self.model = model.to(device)

    @torch.no_grad()
    def redraw(self, image: Array, rough: Array) -> tuple[Array, float]:
        """Return the mask that is most like a rough one, and their IoU.

        Shapes:
            (H, W, 3) uint8 RGB, (h, w) bool -> (MASK_SIZE, MASK_SIZE) bool; all show one window
        """
        pixels = to_input(image, (self.image_size, self.image_size), self.model.device)
        reference = cv2.resize(rough.astype(np.float32), (MASK_SIZE, MASK_SIZE)) > 0.5
        left, top, width, height = cv2.boundingRect(reference.astype(np.uint8))
        box = torch.tensor([left, top, left + width, top + height]) * self.image_size / MASK_SIZE
        outputs = self.model(pixel_values=pixels, input_boxes=box[None, None].to(pixels.device))
        logits = F.interpolate(outputs.pred_masks[0], MASK_SIZE, mode="bilinear")[0]
        candidates = logits.cpu().numpy() > 0
        unions = (candidates | reference).sum(axis=(1, 2)).clip(1)
        agreements = (candidates & reference).sum(axis=(1, 2)) / unions
        return candidates[agreements.argmax()], float(agreements.max())


def resize_config(config: Any, image_size: int) -> Any:
    """Change a config of SAM 2 for another side of its input, and return it."""
    sizes = [[image_size // stride] * 2 for stride in FEATURE_STRIDES]
    config.image_size = image_size
    config.prompt_encoder_config.image_size = image_size
    config.vision_config.backbone_feature_sizes = sizes
    config.memory_attention_rope_feat_sizes = sizes[-1]
    return config
