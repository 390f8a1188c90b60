"""Weights that a user installed under the name of an entry.

Listing them needs neither torch nor mmengine; installing and the architecture check import both.
"""

from zoo.models.installed.installer import (
    UNKNOWN_LICENSE,
    confirmation,
    install,
    installable,
    uninstall,
)
from zoo.models.installed.matching import check_config, check_package, entry_of_run, install_hint
from zoo.models.installed.store import (
    described,
    home,
    hub_namespace,
    names,
    package_folder,
    with_installed,
)

__all__ = [
    "UNKNOWN_LICENSE",
    "check_config",
    "check_package",
    "confirmation",
    "described",
    "entry_of_run",
    "home",
    "hub_namespace",
    "install",
    "install_hint",
    "installable",
    "names",
    "package_folder",
    "uninstall",
    "with_installed",
]
