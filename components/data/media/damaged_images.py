"""Keep damaged images from ending a run: find them beforehand, or pass over them."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import lru_cache, wraps
from itertools import batched
from pathlib import Path
from typing import Any, cast

import numpy as np

from components.data.media.files import DamagedFileError
from components.data.media.images import is_intact, read_image
from registry.findings import Finding
from registry.io.folders import LeftOut
from registry.runtime.progress import progress_bar, write_line
from registry.runtime.workers import count_usable_cores

MAX_THREADS = 8
CHUNK_SIZE = 256  # files; an interruption waits for no more than these
MAX_REMEMBERED = 2**18  # files, as the splits and stages of a run often share a folder
MAX_REPLACEMENTS = 20  # of one item; beyond that, most of the dataset is damaged


def check_images(files: Sequence[Path], left_out: LeftOut) -> None:
    """Give ``left_out`` the error of each image that cannot be read."""
    if not files:
        return
    with (
        ThreadPoolExecutor(min(count_usable_cores(), MAX_THREADS)) as pool,
        progress_bar(len(files), "checking", "images") as progress,
    ):
        for chunk in batched(files, CHUNK_SIZE, strict=False):
            for file, has_passed in zip(chunk, pool.map(_passes_quick_check, chunk)):
                if not has_passed:
                    with left_out.trying(file, announce=False):
                        read_image(file)
                progress.update()


def _passes_quick_check(file: Path) -> bool:
    try:
        status = file.stat()
        return _check_once(str(file.absolute()), status.st_size, status.st_ctime_ns)
    except OSError:
        return False


@lru_cache(maxsize=MAX_REMEMBERED)
def _check_once(file: str, _size: int, _ctime_ns: int) -> bool:
    return is_intact(file)


def describe_damage(error: Exception) -> Finding:
    """Return the finding for a file that is left out; the error names it."""
    return Finding("damaged_file", "left out: {error}", error=str(error))


def replaces_damaged[Sample: Callable[..., dict[str, Any]]](sample: Sample) -> Sample:
    """Let ``sample`` of a training split take another item if an image is damaged, and name that.

    This is for benchmarks, which are too large to check beforehand. The item's own generator
    chooses the other one, so a run still resumes exactly. Their test splits must be whole, or the
    score would not be that of the benchmark.
    """

    @wraps(sample)
    def wrapper(self: Any, index: int, rng: np.random.Generator) -> dict[str, Any]:
        for _ in range(MAX_REPLACEMENTS if self._is_training_split else 0):
            try:
                return sample(self, index, rng)
            except DamagedFileError as error:
                reported = vars(self).setdefault("_reported_damage", set())
                if (finding := describe_damage(error)) not in reported:
                    reported.add(finding)
                    write_line(finding)
                index = int(rng.integers(len(self)))
        return sample(self, index, rng)

    return cast(Sample, wrapper)
