"""Read third-party weight files safely: ``torch.save`` files of any version, and safetensors."""

from pathlib import Path
from typing import Any

import torch

from registry.legacy_weights import is_legacy_file, read_legacy_file


def read_weights(path: str | Path) -> Any:
    """Return what ``torch.save`` or safetensors wrote, on the CPU; code in the file is not run.

    Since 2.16, torch refuses files from before its version 1.6 (2020) unless code in them may run:
    those of LPIPS, of torchvision's VGG and of most official checkpoints. They are read here.

    Raises:
        pickle.UnpicklingError: the file holds more than tensors, numbers, strings and containers of
            them; the message begins with "Weights only" and names the first such object.
        Exception: whatever torch raises if the file is damaged or in another format.
    """
    if Path(path).suffix == ".safetensors":
        from safetensors.torch import load_file

        return load_file(path)
    if is_legacy_file(path):
        return read_legacy_file(path)
    return torch.load(path, map_location="cpu", weights_only=True)
