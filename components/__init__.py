"""Registered parts, one file per name, and the operations, layers and data code they share."""

import registry as _registry  # noqa: F401  it resolves old module paths
