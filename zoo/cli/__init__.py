"""The command line: dispatch, parsing, output, and the server of the browser pages."""

from zoo._compat.import_paths import keep_old_names
from zoo.cli.app import main

__all__ = ["main"]

keep_old_names(__name__)
