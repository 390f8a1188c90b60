"""The colourisation VGG16 of IMM's loss -> the file that ``losses/perceptual`` reads.

The release is Larsson et al.'s ``vgg16.caffemodel.h5``: below ``data``, each convolution with its
kernel ``0`` and bias ``1``, and its batch norm ``batch_NAME`` with ``0`` the sum of means, ``1``
the sum of variances, and ``2`` the divisor of both.
"""

from pathlib import Path
from typing import Any

import numpy as np
import torch

from components.layers.pretrained.vgg import CONVS
from registry.errors import ConfigError, prefix_errors
from zoo.convert.torch_checkpoint import State

BATCH_NORM_EPS = 1e-5


def load(path: str | Path) -> State:
    """Read the file, fold every norm into its convolution, and name them as torchvision does.

    Raises:
        ConfigError: h5py is not installed, or the file does not hold that network.
    """
    path = Path(path)
    if not path.is_file():
        raise ConfigError(f"there is no file '{path}'. Give the release's vgg16.caffemodel.h5.")
    try:
        import h5py
    except ImportError as error:
        raise ConfigError(f"reading {path} needs h5py: pip install h5py.") from error
    problem = f"{path} is not the release's vgg16.caffemodel.h5"
    damage = OSError, KeyError, ValueError, TypeError, AttributeError
    with prefix_errors(problem, *damage, advice="Download it again."), h5py.File(path, "r") as file:
        return _read_convolutions(file["data"])


def _read_convolutions(data: Any) -> State:
    state: State = {}
    in_channels = 1
    for name, (index, multiplier) in CONVS["vgg16"].items():
        out_channels = 64 * multiplier
        kernel = _read_array(data[name], "0", (out_channels, in_channels, 3, 3))
        bias = _read_array(data[name], "1", (out_channels,))
        if f"batch_{name}" in data:
            norm = data[f"batch_{name}"]
            (factor,) = _read_array(norm, "2", (1,))
            std = np.sqrt(BATCH_NORM_EPS + _read_array(norm, "1", (out_channels,)) / factor)
            kernel = kernel / std[:, None, None, None]
            bias = (bias - _read_array(norm, "0", (out_channels,)) / factor) / std
        state[f"features.{index}.weight"] = torch.from_numpy(kernel.astype(np.float32))
        state[f"features.{index}.bias"] = torch.from_numpy(bias.astype(np.float32))
        in_channels = out_channels
    return state


def _read_array(group: Any, key: str, shape: tuple[int, ...]) -> Any:
    dataset = group[key]
    if tuple(dataset.shape) != shape:
        raise ValueError(f"'{dataset.name}' is {tuple(dataset.shape)}, not {shape}")
    return np.asarray(dataset[()], np.float64)
