"""Weights that a user installed under the name of an entry.

Listing them needs neither torch nor mmengine; installing and the architecture check import both.
"""

from zoo.models.installed.installer import (
    UNKNOWN_LICENSE,
    find_installable_entry,
    install,
    installed_message,
    uninstall,
)
from zoo.models.installed.matching import (
    check_config,
    check_package,
    find_entry_for_run,
    install_hint,
)
from zoo.models.installed.store import (
    home,
    hub_namespace,
    names,
    package_folder,
    with_installed,
    with_package_metadata,
)

__all__ = [
    "UNKNOWN_LICENSE",
    "check_config",
    "check_package",
    "find_entry_for_run",
    "find_installable_entry",
    "home",
    "hub_namespace",
    "install",
    "install_hint",
    "installed_message",
    "names",
    "package_folder",
    "uninstall",
    "with_installed",
    "with_package_metadata",
]
