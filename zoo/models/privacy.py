"""What a package may say of the settings of a run: only words that are known to name no file.

A file or a clip can have any name, such as that of a patient, so no pattern can find these names.
"""

import os
import re
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Any

from registry.build import resolve
from registry.config.init_from import split_reference
from registry.config.locations import SHIPPED_CONFIG_DIR
from registry.config.sections import SECTIONS
from registry.docstrings import get_docstring
from registry.errors import ConfigError
from registry.findings import Finding, warn
from registry.migrations.former_configs import find_former_config
from registry.typecheck import get_arguments, get_constructor_hints, is_shipped
from zoo.catalog import index

PRIVATE = "PATH"  # stands for any other text
OWN_MODEL = "a run of its author"
HUB_PREFIX = "hf:"
# Choices of arguments that also take any other text: splits, and sources of weights.
CHOICES = ("", "train", "val", "test", "left_out", "random", "timm", "torchvision", "transformers")
FILE_ARGUMENTS = ("folder", "weights", "segmenter", "detector", "config")  # of subject finders


def is_public_name(name: str) -> bool:
    """Return whether a name is that of an entry, of a shipped config, or of a Hub repository."""
    file = f"{name}.py"
    return (
        name.startswith(HUB_PREFIX)
        or name in index.all_entries()
        or file in os.listdir(SHIPPED_CONFIG_DIR)
        or find_former_config(file) is not None
    )


def find_public_words(node: Any, *published: Any) -> set[str]:
    """Return the words that may be published of a config, or of a part of one.

    Args:
        node: the names of the arguments of its components are public. So are the words that the
            library's own components quote in their signatures and docstrings, such as choices.
        *published: values whose keys and texts are public anyway, such as a shipped config.
    """
    words = {*CHOICES, *(text for _, text in _iter_texts(published, keys=True))}
    classes = list(SECTIONS.values())
    for key, name in _iter_texts(node):
        if key == "type":
            words.add(name)
            with suppress(ConfigError):  # a class of another library, or of a missing plugin
                classes.append(resolve(name, key))
    for cls in classes:
        arguments = get_arguments(cls) or {}
        words |= arguments.keys()
        if is_shipped(cls):  # a user's may name files
            text = " ".join(
                [get_docstring(cls), *map(str, arguments.values()), str(get_constructor_hints(cls))]
            )
            words |= {*re.findall(r"[`'\"]([\w.-]+)[`'\"]", text)}
    return words


def redact(value: Any, words: Collection[str], is_argument: bool = False) -> Any:
    """Return a value of a config with `PRIVATE` for each text that is not known to be public.

    Args:
        value: the types of its components stay.
        words: from :func:`find_public_words`.
        is_argument: it belongs to a component, so the keys of a table may be clips or files too.
    """
    if isinstance(value, (list, tuple)):
        return type(value)(redact(item, words, is_argument) for item in value)
    if isinstance(value, Mapping):
        is_component = "type" in value
        if is_argument and not is_component and not all(str(key) in words for key in value):
            return PRIVATE
        return {
            key: item if key == "type" else redact(item, words, is_argument or is_component)
            for key, item in value.items()
        }
    if isinstance(value, str) and value not in words and not is_public_name(value):
        source, part = split_reference(value)
        return value if part in words and is_public_name(source) else PRIVATE
    return value


def redact_backbone(row: Mapping[str, Any]) -> dict[str, Any]:
    """Return a row of ``training.pretrained`` without the name of a local file or of a run."""
    name = str(row.get("name"))
    # A run is named after its folder. Unlike a package, it has no licence.
    is_run = "/" not in name and not row.get("license") and redact(name, CHOICES) == PRIVATE
    return {
        **row,
        **({"name": OWN_MODEL} if is_run else {}),
        **({"file": PRIVATE} if row.get("file") else {}),
    }


def find_local_path(node: Any, file_arguments: Collection[str] = ()) -> str | None:
    """Return a path that the components of a node need, and which therefore cannot be left out."""
    words = find_public_words(node)
    for key, text in _iter_texts(node):
        path = text.removeprefix("transformers:")
        is_file = os.path.isabs(path) or (os.path.isfile if path == text else os.path.isdir)(path)
        if key != "type" and (is_file or key in file_arguments) and redact(text, words) == PRIVATE:
            return path
    return None


def without_local_finder(preprocess: Mapping[str, Any]) -> dict[str, Any]:
    """Return a ``preprocess`` section; without its finder if that needs a local file, and warn."""
    path = find_local_path(preprocess.get("finder"), FILE_ARGUMENTS)
    if path is None:
        return dict(preprocess)
    message = (
        "the subject finder needs '{path}', which is a path on this machine. The package therefore "
        "names no finder, and cropping takes the default one."
    )
    warn(Finding("local_finder", message, path=path), stacklevel=2)
    return {key: value for key, value in preprocess.items() if key != "finder"}


def _iter_texts(node: Any, key: str = "", keys: bool = False) -> Iterator[tuple[str, str]]:
    """Yield each text of a value with the key above it; with ``keys``, these count as texts."""
    if isinstance(node, str):
        yield key, node
    elif isinstance(node, Mapping):
        for name, value in node.items():
            yield from _iter_texts([str(name), value] if keys else value, str(name), keys)
    elif isinstance(node, (list, tuple)):
        for value in node:
            yield from _iter_texts(value, key, keys)
