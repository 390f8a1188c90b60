"""Loading a state dict into a pipeline, after checking that it fits."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from torch import Tensor, nn

from registry.io.checkpoint import upgrade_state_dict
from zoo.catalog.model_refs import Access
from zoo.errors import IntegrityError, WeightsMismatchError
from zoo.models.locate import locate_backbones
from zoo.package.reader import Package

MAX_LISTED_KEYS = 3  # per type of mismatch, in a message


def load_weights(
    pipeline: nn.Module,
    state: Mapping[str, Tensor],
    *,
    architecture: Mapping[str, Any],
    name: str,
    overrides: Mapping[str, Any] | None,
) -> None:
    """Compare the names, shapes and dtypes of a file's tensors with a pipeline's, and load them.

    Args:
        pipeline: receives the weights.
        state: the file's state dict.
        architecture, name, overrides: what the pipeline was built from, for the message.

    Raises:
        WeightsMismatchError: they differ; nothing was loaded.
    """
    expected, state = pipeline.state_dict(), upgrade_state_dict(pipeline, state)
    mismatches = _find_mismatches(expected, state)
    if any(mismatches.values()):
        summary = ", ".join(_summarize(label, keys) for label, keys in mismatches.items() if keys)
        message = (
            f"Weights do not fit {architecture['type']} v{architecture['version']} of "
            f"'{name}': {summary}."
        )
        if overrides:
            message += f" Overrides: {dict(overrides)}."
        raise WeightsMismatchError(f"{message} Nothing was loaded.")
    pipeline.load_state_dict(state)


def read_backbones(package: Package, access: Access) -> dict[str, Tensor]:
    """Fetch the backbones that a package refers to; return all their tensors, by the model's keys.

    Raises:
        ZooError: see :func:`zoo.hub.backbones.fetch_backbones`; or a file holds no weights.
    """
    state: dict[str, Tensor] = {}
    for reference, file in locate_backbones(package, access).items():
        from components.layers.pretrained.backbone import read_backbone_weights

        try:
            tensors = read_backbone_weights(file)
        except MemoryError:
            raise
        except Exception as error:  # the package chose the file, so it may hold anything
            raise IntegrityError(
                f"'{package.config['name']}': {reference.source} does not hold the weights of a "
                f"backbone: {type(error).__name__}: {error}. Do not use the package."
            ) from error
        state |= {reference.prefix + key: tensor for key, tensor in tensors.items()}
    return state


def drop_training_only(pipeline: nn.Module, state: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Return a checkpoint's state dict without the parts that inference lacks, such as critics."""
    return {key: tensor for key, tensor in state.items() if not _is_training_only(pipeline, key)}


def _is_training_only(pipeline: nn.Module, key: str) -> bool:
    """Return whether a key lies in a submodule that the pipeline has set to None."""
    module: Any = pipeline
    for name in key.split(".")[:-1]:
        if not hasattr(module, name):
            return False
        module = getattr(module, name)
        if module is None:
            return True
    return False


def _find_mismatches(
    expected: Mapping[str, Tensor], state: Mapping[str, Tensor]
) -> dict[str, list[str]]:
    """Return descriptions of the tensors that do not fit, by type of mismatch."""
    shapes, dtypes = [], []
    for key, target in expected.items():
        if key not in state:
            continue
        stored = state[key]
        if stored.shape != target.shape:
            shapes.append(f"{key}: file {_format_shape(stored)}, model {_format_shape(target)}")
        if stored.is_floating_point() != target.is_floating_point():
            dtypes.append(f"{key}: file {stored.dtype}, model {target.dtype}")
    return {
        "missing": [key for key in expected if key not in state],
        "unexpected": [key for key in state if key not in expected],
        "shapes": shapes,
        "kinds": dtypes,
    }


def _summarize(label: str, mismatches: Sequence[str]) -> str:
    listed = "; ".join(mismatches[:MAX_LISTED_KEYS])
    if len(mismatches) > MAX_LISTED_KEYS:
        listed += f"; + {len(mismatches) - MAX_LISTED_KEYS} more"
    return f"{len(mismatches)} {label} ({listed})"


def _format_shape(tensor: Tensor) -> str:
    return "x".join(map(str, tensor.shape)) or "one number"
