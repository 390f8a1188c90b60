"""Registered parts, one file per name, and the operations, layers and data code they share."""

from registry._compat import import_paths as _import_paths  # noqa: F401  resolves old module paths
