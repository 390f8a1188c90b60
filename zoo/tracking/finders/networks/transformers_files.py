"""What the subject finders' networks of the transformers library share: files, errors and input."""

import io
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr
from pathlib import Path
from typing import Any

import cv2
import torch
from torch import Tensor

from components.layers.pretrained.backbone import HUB_FILENAME, parse_hub_weights
from components.layers.pretrained.feature_stages import IMAGENET_NORMALIZATION
from registry.errors import ConfigError, MissingWeightsError, as_run_error, format_error
from registry.io.downloads import hub_file
from registry.type_aliases import Array

CONFIG_FILE = "config.json"


def fetch_model(source: str, kind: str) -> Path:
    """Return the folder with a model's config and weights.

    Args:
        source: ``hf:OWNER/REPO[@REVISION]``, or a folder of ``save_pretrained``.
        kind: of the model, for errors.

    Raises:
        MissingWeightsError: a file is unavailable.
    """
    repository = parse_hub_weights(source)
    for name in (CONFIG_FILE, HUB_FILENAME):
        file = hub_file(*repository, name) if repository else Path(source, name)
        if not file.is_file():
            raise MissingWeightsError(f"there is no '{file}'. Give the folder of a {kind}.")
    return file.parent


@contextmanager
def loading(source: str, kind: str) -> Iterator[None]:
    """Import and build a model of transformers quietly; a failure becomes a ConfigError.

    Choose the device and move the model after this block, which would hide a warning about the GPU.
    """
    try:
        from transformers.utils import logging

        with ExitStack() as stack, torch.random.fork_rng(devices=[]):
            stack.callback(logging.set_verbosity, logging.get_verbosity())
            logging.set_verbosity_error()
            stack.enter_context(redirect_stderr(io.StringIO()))  # its progress bar
            yield
    except ImportError as error:
        raise ConfigError(
            f"{kind} needs transformers, which cannot be imported: "
            f"{format_error(error)} Run pip install -U transformers, or add --finder auto."
        ) from error
    except Exception as error:  # of the library's checks of a config, or of safetensors
        if as_run_error(error):  # the machine's fault, not the file's
            raise
        raise ConfigError(f"'{source}' holds no {kind}: {format_error(error)}") from error


def load_model(cls: Any, folder: Path, config: Any = None) -> Any:
    """Return a model in evaluation mode on the CPU; raise if it lacks any weights."""
    model, report = cls.from_pretrained(
        folder, config=config, dtype=torch.float32, local_files_only=True, output_loading_info=True
    )
    if missing := sorted(report["missing_keys"]):
        raise ValueError(f"it lacks '{missing[0]}'.")
    return model.eval()


def to_input(image: Array, size: tuple[int, int], device: torch.device) -> Tensor:
    """Resize an image (H, W, 3) uint8 RGB to (width, height), and normalize it to (1, 3, h, w)."""
    shrinks = size[0] < image.shape[1] and size[1] < image.shape[0]
    resized = cv2.resize(image, size, interpolation=cv2.INTER_AREA if shrinks else cv2.INTER_CUBIC)
    mean, std = (torch.tensor(IMAGENET_NORMALIZATION[key]) for key in ("mean", "std"))
    return ((torch.from_numpy(resized) / 255 - mean) / std).permute(2, 0, 1)[None].to(device)
