"""Answer the calls of a ``Release``: ``python -m tests.support.releases.worker SOURCE``."""

import gc
import os
import pickle
import sys
import traceback
import warnings
from functools import cache
from importlib import import_module
from pathlib import Path

import cv2
import torch

PACKAGES = ("registry", "components", "zoo")
TRACEBACK_DEPTH = 4
GC_THRESHOLD = 100_000  # allocations; by default, collections take much of a tiny run's time


def import_release(source):
    # An editable install would supply the modules that an earlier release lacks.
    sys.meta_path[:] = [each for each in sys.meta_path if "__editable__" not in repr(each)]
    sys.path.insert(0, str(source))
    for package in PACKAGES:
        assert Path(import_module(package).__file__).parents[1] == source


def refuse_download(url, *arguments, **options):
    raise OSError(f"a test does not download {url}")


def load_trusted(*arguments, **options):
    return torch.serialization.load(*arguments, **options | {"weights_only": False})


def take_shortcuts():
    """Leave out what takes most of a tiny run's time, and changes none of its results."""
    gc.set_threshold(GC_THRESHOLD)
    cv2.setNumThreads(0)
    os.fsync = lambda descriptor: None
    torch.load = load_trusted  # the safe unpickler is written in Python
    build = import_module("registry.build")
    build.get_slots = cache(build.get_slots)
    # To word a refusal, every other part would be built.
    import_module("registry.composition.alternatives").try_alternatives = lambda *arguments: ()


def answer(folder, call):
    """Return the result of a pickled call, and its error."""
    home = Path.cwd()
    os.chdir(folder)
    try:
        function, arguments = pickle.loads(call)
        return function(*arguments), None
    except (Exception, SystemExit) as error:
        frames = "".join(traceback.format_tb(error.__traceback__, limit=-TRACEBACK_DEPTH))
        return None, f"{type(error).__name__}: {error}\n{frames}"
    finally:
        os.chdir(home)  # Windows cannot remove the current folder


def main(source):
    calls = sys.stdin.buffer
    answers = os.fdopen(os.dup(sys.stdout.fileno()), "wb")
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # so that nothing prints into the answers
    warnings.simplefilter("ignore")
    torch.hub.download_url_to_file = refuse_download
    import_release(source)
    take_shortcuts()
    import_module("tests.support.releases.plugin").install()
    while calls.peek(1):
        pickle.dump(answer(*pickle.load(calls)), answers)
        answers.flush()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
