"""Where the built-in parts lie: in the framework, or in one of the two applications."""

import importlib.util
import pkgutil
from collections.abc import Mapping
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
# Each has one folder for each role, like the ``locations`` of mmengine's Registry.
PART_PACKAGES = ("components", "zoo.tracking.parts", "zoo.drawing.parts")
# The parts and the code that they are built from.
MODEL_PACKAGES = ("registry", "components", "zoo.tracking", "zoo.drawing")


@cache
def find_part_modules(role: str) -> Mapping[str, str]:
    """Return the module of each built-in part of a role by its registered name, importing nothing.

    Example:
        >>> find_part_modules("pipelines")["pipelines/student"]
        'zoo.tracking.parts.pipelines.student'
    """
    modules = {
        f"{role}/{file.name}": f"{package}.{role}.{file.name}"
        for package in PART_PACKAGES
        for file in pkgutil.iter_modules([str(ROOT.joinpath(*package.split("."), role))])
        if not file.name.startswith("_")
    }
    return dict(sorted(modules.items()))


def find_part_module(name: str) -> str | None:
    """Return the module of a built-in part such as ``encoders/unet``; None for any other name."""
    return find_part_modules(name.partition("/")[0]).get(name)


def is_shipped_module(module: str) -> bool:
    """Return whether a module holds this library's parts or their code, and not a user's."""
    return module.startswith(tuple(f"{package}." for package in MODEL_PACKAGES))


def check_origin(package: str) -> None:
    """Check that importing a top-level package finds the one that is installed beside this file.

    Raises:
        ImportError: another file of that name is first on ``sys.path``, or the package is missing.
    """
    expected = ROOT / package / "__init__.py"
    spec = importlib.util.find_spec(package)
    if spec is None or not expected.is_file():
        raise ImportError(f"keypoint-zoo is incomplete: {expected} is missing. Reinstall it.")
    actual = Path(spec.origin or next(iter(spec.submodule_search_locations or ()))).resolve()
    if actual != expected:
        raise ImportError(
            f"{actual} shadows {expected} of keypoint-zoo: 'import {package}' finds it first. "
            "Rename it, or run Python from another folder."
        )
