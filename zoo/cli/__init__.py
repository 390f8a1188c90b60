"""The command line: dispatch, parsing, output, and the server of the browser pages."""

from zoo.cli.app import main

__all__ = ["main"]
