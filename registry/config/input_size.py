"""The image size of a run, shared by its datasets and the parts that draw."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from registry.build import resolve
from registry.composition.misfit import get_node
from registry.config.edits import walk
from registry.errors import ConfigError
from registry.image_size import (
    RESIZE_ARGUMENTS,
    ImageSize,
    as_size,
    aspect_of,
    is_pair,
    require_square,
)
from registry.typecheck import get_arguments, is_shipped, takes_side_only

IMAGE_SECTIONS = (
    "model",
    "data.train",
    "data.fit",
    "data.val",
    "data.test",
)  # a prior has poses only


def get_image_size(cfg: Mapping[str, Any]) -> ImageSize | None:
    """Return the side, or (height, width), of the images of a resolved config.

    It is the ``image_size`` of datasets, rasterizers and all other parts that have one, explicit
    or by default; the top-level variable of a config only supplies these arguments.

    Returns:
        None if no part has one.

    Raises:
        ConfigError: two of them differ.
    """
    sizes, foreign_pairs = _find_sizes(cfg)
    if not sizes:
        return foreign_pairs[0] if len(set(foreign_pairs)) == 1 else None
    (first_path, size), *others = sizes.items()
    for path, other_size in others:
        if other_size != size:
            raise ConfigError(
                f"{path}.image_size is {other_size}, but {first_path}.image_size is {size}: "
                f"a model needs images of one size. Set image_size={other_size} for the .py "
                "config, which changes every place, or give each place the same size."
            )
    return size


def get_data_size(cfg: Mapping[str, Any]) -> ImageSize | None:
    """Return the image size that parts should follow: that of the data, or else the model's.

    Raises:
        ConfigError: two of them differ.
    """
    variable = _parse_size(cfg.get("image_size"))
    return get_image_size({"data": cfg.get("data")}) or variable or get_image_size(cfg)


def is_size_left_to_data(cfg: Mapping[str, Any]) -> bool:
    """Return whether a config has an ``image_size``, but its model does not depend on one."""
    sizes, foreign_pairs = _find_sizes(cfg)
    return bool(sizes or foreign_pairs) and not any(path.startswith("model") for path in sizes)


def check_shapes(cfg: Mapping[str, Any]) -> None:
    """Check that no built-in part stretches oblong images, which would make its Gaussians oval.

    Raises:
        ConfigError: a part does, or two image sizes differ.
    """
    get_image_size(cfg)
    if (size := _find_oblong_size(cfg)) is None:
        return
    for path, cls, arguments in _iter_nodes(cfg.get("model"), "model"):
        for key in RESIZE_ARGUMENTS if cls and is_shipped(cls) else ():
            own_size = _parse_size(arguments.get(key))
            if not own_size or aspect_of(own_size) == aspect_of(size):
                continue
            owner = f"{path}: {arguments['type']} with {key}={own_size}"
            if takes_side_only(cls, key):
                require_square(size, owner)
            raise ConfigError(
                f"{owner} would stretch images of the size {size}. Set {path}.{key} to a "
                "(height, width) of the same proportions, or use square images."
            )


def share_size_with_prior(cfg: Mapping[str, Any]) -> None:
    """Give an oblong variable ``image_size`` to a built-in pose prior that would assume squares."""
    prior = (cfg.get("data") or {}).get("prior")
    size = _parse_size(cfg.get("image_size"))
    if not prior or "image_size" in prior or not isinstance(size, tuple):
        return
    _, cls, arguments = next(_iter_nodes(prior, "data.prior"))
    if cls and is_shipped(cls) and "image_size" in arguments and _find_oblong_size(cfg) == size:
        prior["image_size"] = list(size)


def _find_oblong_size(cfg: Mapping[str, Any]) -> tuple[int, int] | None:
    sizes, _ = _find_sizes(cfg)
    return next((size for size in sizes.values() if isinstance(size, tuple)), None)


def _find_sizes(cfg: Mapping[str, Any]) -> tuple[dict[str, ImageSize], list[ImageSize]]:
    """Return the sizes that must agree, by path, and the pairs of users' classes.

    Such a pair may mean something else, such as (width, height), so it contradicts nothing.
    """
    sizes = {}
    foreign_pairs = []
    resized: tuple[str, ...] = ()  # the parts that their pipeline gives smaller images
    for section in IMAGE_SECTIONS:
        for path, cls, arguments in _iter_nodes(get_node(cfg, section), section):
            resized += tuple(f"{path}.{part}." for part in getattr(cls, "resized_parts", ()))
            if f"{path}.".startswith(resized):
                continue
            if (size := _parse_size(arguments.get("image_size"))) is None:
                continue
            if is_pair(arguments["image_size"]) and not (cls and is_shipped(cls)):
                foreign_pairs.append(size)
            else:
                sizes[path] = size
    return sizes, foreign_pairs


def _parse_size(value: Any) -> ImageSize | None:
    """Return None for a value that is not a size; building its component will refuse that."""
    is_size = type(value) is int or (is_pair(value) and min(value) > 0)
    return as_size(value) if is_size else None


def _iter_nodes(root: Any, key: str) -> Iterator[tuple[str, Any, dict[str, Any]]]:
    """Yield the path of each dict, its class or None, and its values with that class's defaults."""
    for path, node in walk({key: root}):
        if not isinstance(node, Mapping):
            continue
        cls = None
        # a side needs no class to be understood, and looking one up imports its module
        if "type" in node and type(node.get("image_size")) is not int:
            with suppress(ConfigError):  # not installed; building it will raise this error
                cls = resolve(node["type"], path)
        parameters = (cls and get_arguments(cls)) or {}
        defaults = {name: parameter.default for name, parameter in parameters.items()}
        yield path, cls, {**defaults, **node}
