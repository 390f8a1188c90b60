"""Read the signature of a function or class that a user may have written."""

import inspect
from annotationlib import Format
from collections.abc import Callable
from typing import Any


def read_signature(function: Callable[..., Any]) -> inspect.Signature:
    """Return a signature whose annotations are text, as they were written.

    To evaluate them would fail on a name that is imported only for the type checker.
    """
    return inspect.signature(function, annotation_format=Format.STRING)
