"""Downloads of pretrained weights that fail soon, and clearly, when the host is unreachable."""

import tempfile
import textwrap
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

from registry.errors import MissingWeightsError, format_error
from registry.io.external_weights import read_weights
from registry.io.hub_models import download_command
from registry.io.locks import exclusive_lock
from registry.legacy_weights import is_legacy_file
from registry.runtime.progress import write_line

STALL_SECONDS = 20.0  # without a received byte; then a host counts as unreachable


def call_with_timeout[T](
    function: Callable[[], T], progress: Callable[[], object] = lambda: 0
) -> T:
    """Call a function that may wait for the network forever, and return its result.

    A socket timeout is not enough: torch.hub accepts none, it applies to each address of a host in
    turn, and it does not cover name resolution.

    Args:
        function: runs in a daemon thread, which is abandoned after a timeout.
        progress: returns a value that changes while the function makes progress.

    Raises:
        TimeoutError: ``progress`` returned the same value for ``STALL_SECONDS``.
    """
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(function())
        except BaseException as error:  # raised again in the calling thread
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    num_polls, idle_polls, last = 30, 0, progress()
    while not wait([future], STALL_SECONDS / num_polls).done:
        current = progress()
        idle_polls, last = (idle_polls + 1 if current == last else 0), current
        if idle_polls == num_polls:
            raise TimeoutError(f"no response for {STALL_SECONDS:g} seconds")
    return future.result()


def fetch_hub_size(url: str) -> int:
    """Return the bytes of a file on the Hub, or 0 if it states none.

    Raises:
        TimeoutError: it has not answered for ``STALL_SECONDS``. The client raises the other errors.
    """
    from huggingface_hub import get_hf_file_metadata

    return call_with_timeout(partial(get_hf_file_metadata, url, timeout=STALL_SECONDS)).size or 0


def hub_file(repo_id: str, revision: str | None, filename: str) -> Path:
    """Return a file of a Hub repository, from the Hub client's cache or by downloading it once.

    A download is announced with its size. The requests are repeated after a lost connection, and
    while the Hub is busy or limits their rate.

    Raises:
        MissingWeightsError: the file is not cached, and the Hub is unreachable or does not have it.
    """
    import huggingface_hub as hub

    from registry.io.hub_retries import with_reconnects, with_retries

    try:
        cached = hub.try_to_load_from_cache(repo_id, filename, revision=revision)
        if isinstance(cached, str):
            return Path(cached)
        url = hub.hf_hub_url(repo_id, filename, revision=revision)
        # asked first, because the download retries an unreachable host for minutes
        size = with_reconnects(partial(fetch_hub_size, url))
        write_line(f"downloading {filename} of {repo_id} ({size / 1e6:.0f} MB), once")
        return Path(with_retries(lambda: hub.hf_hub_download(repo_id, filename, revision=revision)))
    except MemoryError:
        raise
    except Exception as error:  # of the client's HTTP library, its offline mode, or the disk
        reason = textwrap.shorten(format_error(error), 200, placeholder=" [...]").rstrip(".")
        command = download_command(repo_id, revision, filename)
        raise MissingWeightsError(
            f"{filename} of the Hub repository '{repo_id}' is not cached and cannot be downloaded: "
            f"{reason}. Connect once, or run `{command}` elsewhere and copy that Hub cache here.",
            "A config also takes the file as weights=.",
        ) from error


def torchvision_state_dict(weights: Any, name: str, argument: str = "weights") -> dict[str, Tensor]:
    """Return pretrained weights of torchvision, from its cache or by downloading them once.

    Of several processes that share the cache, one downloads while the others wait.

    Args:
        weights: a member of one of torchvision's weight enums.
        name: of the network, for error messages.
        argument: the component's argument that takes a local file instead.

    Raises:
        MissingWeightsError: the download fails or stalls, or the cached file is damaged.
    """
    file = Path(torch.hub.get_dir(), "checkpoints", weights.url.rpartition("/")[2])
    try:
        if not file.is_file():  # a cache that has the file may be read-only
            lock_file = file.with_name(f".{file.name}.claim")
            if lock_file.exists():
                write_line(f"waiting for another process that downloads the {name} weights")
            with exclusive_lock(lock_file):
                if not file.is_file():
                    return _download_state_dict(weights, file)
        return dict(weights.get_state_dict(progress=True, check_hash=True))
    except MemoryError:
        raise
    except Exception as error:  # of urllib, of the hash check, or of reading the file
        if is_legacy_file(file):  # which torch may have refused for its format alone
            with suppress(Exception):
                return dict(read_weights(file))
        if file.is_file():
            raise MissingWeightsError(
                f"cannot read the cached {name} weights '{file}': {format_error(error)}. "
                "Delete that file to download it again, or pass the path of another copy as "
                f"{argument}=."
            ) from error
        raise MissingWeightsError(
            f"cannot download {name} weights from {weights.url}: {error}. Download that file "
            f"elsewhere and pass its path as {argument}=."
        ) from error


def _download_state_dict(weights: Any, file: Path) -> dict[str, Tensor]:
    """Download torchvision's weights to ``file``, and return them.

    torch names its partial file at random. In a folder of its own, that can be watched and removed
    without touching the download of a program that does not take our lock.
    """
    with tempfile.TemporaryDirectory(
        ".partial", f"{file.name}.", file.parent, ignore_cleanup_errors=True
    ) as folder:
        complete = Path(folder, file.name)

        def progress() -> object:
            with suppress(FileNotFoundError):  # renamed meanwhile
                if not complete.is_file():
                    return sum(each.stat().st_size for each in Path(folder).iterdir())
            return object()  # downloaded: reading the file may take any time

        fetch = partial(weights.get_state_dict, model_dir=folder, progress=True, check_hash=True)
        try:
            return dict(call_with_timeout(fetch, progress))
        finally:
            if complete.is_file():  # it has passed the hash check, even if torch cannot read it
                complete.replace(file)


def local_state_dict(path: str | Path, name: str, argument: str = "weights") -> dict[str, Tensor]:
    """Return the weights in a file that ``argument`` gives in place of torchvision's ``name``.

    Raises:
        MissingWeightsError: there is no such file.
    """
    if not Path(path).is_file():
        raise MissingWeightsError(
            f"no {name} weights at '{path}'. Set {argument}= to 'torchvision' or the path of a "
            "downloaded .pth or .safetensors file."
        )
    return dict(read_weights(path))
