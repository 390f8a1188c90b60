"""Run the command line within this process."""

import contextlib
import io
import json

from zoo.cli import main


def command(line):
    """Run a command that must succeed, and return its JSON document."""
    with contextlib.redirect_stdout(io.StringIO()) as output:
        status = main([*line.split(), "--json"])
    document = json.loads(output.getvalue())
    assert status == 0, f"`{line}` fails: {document}"
    return document
