"""Find the configs that use a component or a folder, for the hints of commands."""

import json
from collections.abc import Iterable
from functools import lru_cache
from pathlib import Path

from registry.config.files import read_config
from registry.config.inheritance import BASE_KEY
from registry.config.locations import SHIPPED_CONFIG_DIR

NATIVE_DATASETS = ("bbc_pose", "celeba", "deepfashion", "simple_h36m")  # read without conversion


def find_configs_with(value: str, folders: Iterable[Path] = (SHIPPED_CONFIG_DIR,)) -> list[str]:
    """Return the names of the Python configs in which a string is a value, also by inheritance."""
    files = sorted(file for folder in folders for file in folder.glob("*.py"))
    texts = _with_inherited(tuple((file, file.read_text(encoding="utf-8")) for file in files))
    return [
        file.stem
        for file, text in zip(files, texts)
        if f'"{value}"' in text or f"'{value}'" in text
    ]


@lru_cache(maxsize=4)
def _with_inherited(texts: tuple[tuple[Path, str], ...]) -> list[str]:
    """Return the texts of configs; those with a base are run, which is slow, and given as JSON."""
    return [json.dumps(read_config(file, {})) if BASE_KEY in text else text for file, text in texts]
