"""Reading the checkpoints of official PyTorch code, and renaming their tensors."""

import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any
from zipfile import ZIP_STORED, ZipFile

import torch
from torch import Tensor

from registry.errors import ConfigError
from registry.io.checkpoint import is_dense_tensor
from registry.io.external_weights import read_weights

State = dict[str, Tensor]
# regular expression for the start of a key -> its replacement; None drops the key
Rules = Mapping[str, str | Callable[[re.Match[str]], str] | None]


def unpickle(path: str | Path, expected: str) -> Any:
    """Return what ``torch.save`` wrote, without running any code in the file.

    Args:
        path: the file.
        expected: description of the dictionary that it should hold, for error messages.

    Raises:
        ConfigError: the file does not exist, needs pickled code, or is of another kind.
    """
    if not Path(path).is_file():
        raise ConfigError(f"there is no file '{path}'. Give the official checkpoint.")
    if _is_zip_bomb(Path(path)):
        raise ConfigError(
            f"{path} is not a checkpoint: its records are compressed, or stated to be larger than "
            "the file. Download it again."
        )
    try:
        return read_weights(path)
    except Exception as error:
        with Path(path).open("rb") as file:
            is_pickle_or_zip = file.read(2).startswith((b"\x80", b"PK"))
        if "weights only" in str(error).lower() and not is_pickle_or_zip:
            problem = "is not a checkpoint, but perhaps a server's message. Download it again."
        elif "weights only" in str(error).lower():  # torch's own message suggests unsafe loading
            match = re.search(r"\bGLOBAL (\S+)", str(error))
            detail = f" (it asks for '{match[1][:80]}')" if match else ""
            problem = (
                f"holds more than plain tensors{detail}, and code in a file is not run. Ask its "
                f"publisher for {expected} alone."
            )
        else:
            reason = (str(error).splitlines() or ["no details"])[0]
            problem = (
                f"is not a checkpoint ({type(error).__name__}: {reason:.200}). Download it again."
            )
        raise ConfigError(f"{path} {problem}") from error


def _is_zip_bomb(path: Path) -> bool:
    """Return whether a checkpoint would expand when read; ``torch.save`` never compresses."""
    try:
        with ZipFile(path) as archive:
            records = archive.infolist()
    except Exception:  # older files are not zip files; torch reports damaged ones
        return False
    compressed = any(record.compress_type != ZIP_STORED for record in records)
    return compressed or sum(record.file_size for record in records) > path.stat().st_size


def is_state_dict(value: Any) -> bool:
    """Return whether this is a state dict: a mapping from names to tensors, not empty."""
    return (
        isinstance(value, Mapping)
        and bool(value)
        and all(isinstance(k, str) and is_dense_tensor(v) for k, v in value.items())
    )


def read_state_dicts(path: str | Path, networks: Sequence[str]) -> dict[str, State]:
    """Return the state dicts of a checkpoint that holds one per network.

    Args:
        path: the ``.pth.tar`` file.
        networks: names that it must have; anything else in it (optimizers) is left out.

    Raises:
        ConfigError: the file does not exist, needs pickled code, or is of another kind.
    """
    checkpoint = unpickle(path, f"the dictionary of its state dicts {', '.join(networks)}")
    names = list(checkpoint) if isinstance(checkpoint, Mapping) else []
    for network in networks:
        if network not in names:
            raise ConfigError(
                f"{path} has no '{network}'; it holds {', '.join(map(str, names)) or 'no networks'}"
                f". An official checkpoint holds {', '.join(networks)}."
            )
        if not is_state_dict(checkpoint[network]):
            raise ConfigError(
                f"{path}: '{network}' is not a state dict. It was saved by other code."
            )
    return {name: dict(checkpoint[name]) for name in names if is_state_dict(checkpoint[name])}


def rename(state: Mapping[str, Tensor], rules: Rules, network: str) -> State:
    """Return ``state`` with the keys of this library.

    Args:
        state: state dict of one official network.
        rules: the first one whose pattern matches a key renames it.
        network: its name, for errors.

    Raises:
        ConfigError: no rule matches a key.
    """
    renamed: State = {}
    for key, value in state.items():
        rule = next((pattern for pattern in rules if re.match(pattern, key)), None)
        if rule is None:
            raise ConfigError(
                f"{network}: unexpected key '{key}'. The checkpoint is of another model."
            )
        replacement = rules[rule]
        if replacement is not None:
            renamed[re.sub(rule, replacement, key, count=1)] = value
    # spectral normalisation
    renamed = {
        re.sub(r"weight_([uv])$", r"parametrizations.weight.0.\1", key).replace(
            "weight_orig", "parametrizations.weight.original"
        ): value
        for key, value in renamed.items()
    }
    # checkpoints of early torch versions lack num_batches_tracked
    for key in [key for key in renamed if key.endswith("running_mean")]:
        renamed.setdefault(key.replace("running_mean", "num_batches_tracked"), torch.tensor(0))
    return renamed


def rename_all(
    states: Mapping[str, Mapping[str, Tensor]], rules: Mapping[str, Rules], required: Sequence[str]
) -> State:
    """Rename the keys of several networks' state dicts, and merge them into one.

    Args:
        states: by official names; those without rules are left out.
        rules: for each network.
        required: networks that must be present.

    Raises:
        ConfigError: one is missing, or belongs to another model.
    """
    merged: State = {}
    for network in rules:
        if network in states:
            merged |= rename(states[network], rules[network], network)
        elif network in required:
            raise ConfigError(f"there is no '{network}' among the state dicts {', '.join(states)}.")
    return merged
