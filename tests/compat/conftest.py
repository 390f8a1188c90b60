"""The processes of releases, which all tests of this folder share."""

from contextlib import ExitStack, closing
from functools import cache

import pytest

from tests.support.releases.process import Release


@pytest.fixture(scope="package")
def open_release(tmp_path_factory):
    """Return a function that gives the ``Release`` of a name; ``instance`` asks for another one."""
    with ExitStack() as stack:

        @cache
        def open_one(name, instance=0):
            release = Release(name, tmp_path_factory.mktemp("release"))
            return stack.enter_context(closing(release))

        yield open_one
