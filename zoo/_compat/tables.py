"""What earlier releases called commands, flags and entries. A rename is one line here.

Every table maps an old name to the current one, and is keyed by current names.
"""

from __future__ import annotations

from typing import Any

COMMANDS: dict[str, str] = {"check": "check-data", "name": "fit"}

# By command; "prepare video" is for one subcommand, "prepare" for all of them.
FLAGS: dict[str, dict[str, str]] = {}

# Entries -> the entry that replaces one, and further options of its config.
ENTRIES: dict[str, tuple[str, dict[str, Any]]] = {
    "factorized-puppets-binary": ("factorized-puppets", {}),
}

# Commands whose REF may be a config, with its weights given by --checkpoint.
CHECKPOINT_COMMANDS = ("animate", "predict")
