"""Read the prepared sets of earlier releases, and extend them as they were begun."""

import sqlite3
from collections.abc import Mapping
from typing import Any

from registry.migrations.configs import migrate_components, parse_release

# Before 0.8.0 there was only this finder, and a set did not name it.
UNNAMED_FINDER = "detectors/motion"
# The default finder by the release that began a set; before 0.9.0, a set did not name that.
FORMER_FINDERS = {None: "detectors/auto", "0.9.0": "detectors/tracked"}
# The labels behind the masks of a finder, of which 0.8.0 recorded only the name.
UNRECORDED_SUPERVISION = {"detectors/sam2": "SAM 2"}


def migrate_about(about: Mapping[str, Any]) -> dict[str, Any]:
    """Return a set's table ``about``, with the options of its reader in today's form."""
    if not isinstance(about.get("options"), Mapping) or "reader" not in about:
        return dict(about)
    node = {**about["options"], "type": f"readers/{about['reader']}"}
    options = migrate_components(node, parse_release(about.get("release")))
    return {**about, "reader": options.pop("type").removeprefix("readers/"), "options": options}


def adopt_searches(database: sqlite3.Connection) -> None:
    """Mark the recordings of a complete set from before 0.9.0 as searched, before it is extended.

    Their rows have no state and no notes.
    """
    with database:
        database.execute(
            "INSERT OR IGNORE INTO searches (file) SELECT file FROM clips JOIN findings "
            "ON clip = number WHERE EXISTS (SELECT 1 FROM about WHERE key = 'complete')"
        )
