"""Settings of the whole process that training needs; the caller gets its own back afterwards."""

import contextlib
import random
from collections.abc import Iterator

import numpy as np
import torch


@contextlib.contextmanager
def use_threads(count: int | None) -> Iterator[None]:
    """Let torch compute with this many threads within a block; None keeps the current number."""
    previous = torch.get_num_threads()
    torch.set_num_threads(count or previous)
    try:
        yield
    finally:
        torch.set_num_threads(previous)


@contextlib.contextmanager
def use_cudnn_benchmark(enabled: bool) -> Iterator[None]:
    """Let cuDNN time its algorithms within a block; False keeps the caller's setting."""
    previous = torch.backends.cudnn.benchmark
    torch.backends.cudnn.benchmark = enabled or previous
    try:
        yield
    finally:
        torch.backends.cudnn.benchmark = previous


@contextlib.contextmanager
def disable_tf32() -> Iterator[None]:
    """Let a GPU convolve in IEEE float32 within a block.

    By default, cuDNN rounds the inputs of convolutions to TF32, which has ten bits of mantissa.
    """
    # unlike `fp32_precision`, this flag also keeps torch's older readers of the setting working
    previous = torch.backends.cudnn.allow_tf32
    torch.backends.cudnn.allow_tf32 = False
    try:
        yield
    finally:
        torch.backends.cudnn.allow_tf32 = previous


@contextlib.contextmanager
def allow_open_files(count: int) -> Iterator[None]:
    """Raise the limit on open files to ``count`` within a block, as far as the system allows."""
    try:
        import resource
    except ImportError:  # Windows has no such limit
        resource = None  # type: ignore[assignment]
    if resource is None:
        yield
        return
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY and soft < count:
        allowed = count if hard == resource.RLIM_INFINITY else min(count, hard)
        resource.setrlimit(resource.RLIMIT_NOFILE, (allowed, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@contextlib.contextmanager
def use_fixed_random_numbers() -> Iterator[None]:
    """Let Python, NumPy and torch on the CPU draw the same numbers in every such block."""
    python_state = random.getstate()
    numpy_state = np.random.get_state()  # noqa: NPY002
    try:
        with torch.random.fork_rng(devices=[]):
            random.seed(0)
            np.random.seed(0)  # noqa: NPY002
            torch.default_generator.manual_seed(0)
            yield
    finally:
        random.setstate(python_state)
        np.random.set_state(numpy_state)  # noqa: NPY002
