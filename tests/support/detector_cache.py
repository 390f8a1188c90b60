"""Run the published DETR once for each image, however many tests prepare the same clip.

It takes seconds for a frame. Only the network's outputs are kept, and all code of ours still runs.
"""

import functools
import hashlib
from importlib.metadata import version
from pathlib import Path
from types import SimpleNamespace

import torch
from huggingface_hub.constants import HF_HUB_CACHE
from safetensors.torch import load, save

from registry.io.atomic import atomic_write
from zoo.tracking.finders.networks.transformers_files import load_model


def load_cached_model(cache, cls, folder):
    """Like `load_model`; a model from the Hub keeps its outputs on a CPU in the folder `cache`."""
    if Path(folder).is_relative_to(HF_HUB_CACHE):  # only these folders never change
        return _load_once(cache, cls, folder)
    return load_model(cls, folder)


@functools.cache
def _load_once(cache, cls, folder):
    model = load_model(cls, folder)
    compute = model.forward

    def forward(image):
        if type(image) is not torch.Tensor or not image.is_cpu:
            return compute(image)
        origin = (folder, torch.__version__, version("transformers"), image.shape, image.dtype)
        file = cache / hashlib.sha256(repr(origin).encode() + image.numpy().tobytes()).hexdigest()
        if file.is_file():
            return SimpleNamespace(**load(file.read_bytes()))
        outputs = compute(image)
        with atomic_write(file) as temporary:
            temporary.write_bytes(save({key: outputs[key] for key in ("logits", "pred_boxes")}))
        return outputs

    model.forward = forward
    return model
