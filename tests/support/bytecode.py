"""Cache the bytecode of the libraries and of this project, but not of files that tests write.

Hundreds of processes import the same files. A test's own module must not be cached: the test may
rewrite it within a second, which Python would not notice, or compare the files of its folder.

Importing this module applies the rule to a process and its forks. Its other children cache nothing.
"""

import os
import sys
from importlib.machinery import SourceFileLoader

from tests.support.paths import ROOT

PACKAGES = ("registry", "components", "zoo", "tests")
FOLDERS = (sys.prefix, sys.base_prefix, *(ROOT / name for name in PACKAGES))
PREFIXES = tuple(os.path.join(folder, "") for folder in FOLDERS)


def _write_if_lasting(loader, path, data, write=SourceFileLoader.set_data, **options):
    if loader.path.startswith(PREFIXES) and not _is_file_size_limited():
        write(loader, path, data, **options)


def _is_file_size_limited():
    """Return whether a test has set `ulimit -f`, under which some Pythons leave half a file."""
    if sys.platform == "win32":
        return False
    import resource

    return resource.getrlimit(resource.RLIMIT_FSIZE)[0] != resource.RLIM_INFINITY


SourceFileLoader.set_data = _write_if_lasting
sys.dont_write_bytecode = False
os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
