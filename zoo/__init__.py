"""Finished models: list them, load them, check them, publish them.

Importing this package and listing entries load neither torch nor mmengine nor the Hub's client;
each function imports what it needs when it is first used.

Example:
    >>> import zoo
    >>> zoo.names("*-puppets", task="motion-transfer")
    ['fomm-puppets', 'monkeynet-puppets']
"""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any


def _check_origin() -> None:
    """Check that the packages ``registry`` and ``components`` are those installed beside this one.

    Raises:
        ImportError: another file of that name is first on ``sys.path``, or a package is missing.
    """
    folder = Path(__file__).resolve().parents[1]
    for name in ("registry", "components"):
        ours = folder / name / "__init__.py"
        spec = find_spec(name)
        if spec is None:
            raise ImportError(f"keypoint-zoo is incomplete: {ours} is missing. Reinstall it.")
        found = Path(spec.origin or next(iter(spec.submodule_search_locations or ()))).resolve()
        if found != ours:
            raise ImportError(
                f"{found} shadows {ours} of keypoint-zoo: 'import {name}' finds it first. Rename "
                "it, or run Python from another folder."
            )


_check_origin()

from zoo._compat import import_paths as _import_paths  # noqa: E402
from zoo.catalog.index import Entry as Entry  # noqa: E402
from zoo.catalog.index import register_index as register_index  # noqa: E402
from zoo.models.listing import list_entries as list  # noqa: E402
from zoo.models.listing import names as names  # noqa: E402

if TYPE_CHECKING:
    from zoo.hub.repository import push as push
    from zoo.models.export import export as export
    from zoo.models.export import features as features
    from zoo.models.load import architectures as architectures
    from zoo.models.load import build as build
    from zoo.models.load import load as load
    from zoo.models.locate import doctor as doctor
    from zoo.models.locate import info as info
    from zoo.models.locate import pull as pull
    from zoo.models.save import save as save
    from zoo.models.verify import verify as verify

LAZY = {
    **dict.fromkeys(("architectures", "build", "load"), "models.load"),
    **dict.fromkeys(("doctor", "info", "pull"), "models.locate"),
    **dict.fromkeys(("export", "features"), "models.export"),
    **{"push": "hub.repository", "save": "models.save", "verify": "models.verify"},
}
__all__ = ["Entry", "list", "names", "register_index", *LAZY]


def __getattr__(name: str) -> Any:
    if name not in LAZY:
        return _import_paths.lookup(__name__, name)
    return getattr(import_module(f"zoo.{LAZY[name]}"), name)


def __dir__() -> Any:
    return __all__
