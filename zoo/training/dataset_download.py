"""Fetch the missing dataset of a config, once its user has accepted the terms."""

import os
import shutil
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from mmengine.dist import all_gather_object, get_rank

from registry.config.edits import walk
from registry.errors import ConfigError
from registry.io.atomic import ADVICE_BY_ERRNO, WriteError, rename_with_retry
from registry.io.folders import claim_file
from registry.runtime.progress import write_line
from zoo.convert.download import MEGABYTE, download
from zoo.convert.tar_archives import unpack_tar
from zoo.errors import DownloadError, IntegrityError, ZooError

MAX_BYTES = 200_000 * MEGABYTE  # of an archive, and of its content


class Archive(NamedTuple):
    """A dataset in one ``.tar.gz``, whose root has these ``folders``.

    Its ``page`` is where the authors say how to get it, even after ``url`` has ceased to answer.
    """

    title: str
    url: str
    terms: str
    folders: tuple[str, ...]
    page: str


ARCHIVES = {
    "datasets/simple_h36m": Archive(
        title="Simplified Human3.6M",
        # from the README of KeypointGAN; the dataset's authors offer a folder on Google Drive
        url="http://fy.z-yt.net/files.ytzhang.net/lmdis-rep/release-v1/human3.6m/human_images.tar.gz",
        terms="Zhang et al. (2018) made it from Human3.6M, whose licence applies: academic use "
        "only. Read that at vision.imar.ro/human3.6m.",
        folders=tuple(
            f"S{subject}/{kind}"
            for subject in (1, 5, 6, 7, 8, 9, 11)
            for kind in ("WithBackground", "BackgroudMask", "Landmarks")
        ),
        page="https://github.com/YutingZhang/lmdis-rep",
    ),
}


def fetch_missing_data(cfg: Mapping[str, Any], *, has_consent: bool) -> None:
    """Download the datasets of a config that are in `ARCHIVES` and whose folder is absent or empty.

    All processes of a distributed run must make this call, after they have joined their group.

    Args:
        cfg: resolved config.
        has_consent: the user has accepted the terms. Otherwise a terminal asks for that.

    Raises:
        ConfigError: there is no consent, or no single folder that can take the dataset.
        DownloadError: the archive does not arrive whole. The next call continues it.
        IntegrityError: it is damaged, unsafe, or of another layout.
        OSError: the disk is full, or cannot be written.
    """
    data = cfg.get("data")
    if not isinstance(data, Mapping):
        return
    # A run may never read its other sets, so their absence alone does not stop it here.
    needed = data if has_consent else [data.get("train"), data.get("prior")]
    for name, archive in ARCHIVES.items():
        if not any(_find_roots(needed, name)):
            continue
        roots = sorted(set(_find_roots(data, name)))
        if not any(all_gather_object(all(map(_is_vacant, roots)))):
            if has_consent and get_rank() == 0:
                write_line(f"{archive.title} is not downloaded, since its folder is not empty")
            continue
        if len(roots) > 1:
            raise ConfigError(
                f"{archive.title} is missing from both '{roots[0]}' and '{roots[1]}'. Give all "
                "sets in `data` the same root."
            )
        fetch = partial(_fetch, archive, roots[0])
        _run_and_share(partial(_ask_consent, archive, roots[0], has_consent), get_rank() == 0)
        _run_and_share(fetch, get_rank() == 0)
        _run_and_share(fetch, get_rank() > 0)  # for nodes with disks of their own


def _find_roots(node: Any, name: str) -> Iterator[Path]:
    for _, each in walk([node]):
        is_dataset = isinstance(each, Mapping) and each.get("type") == name
        if is_dataset and isinstance(each.get("root"), str):
            yield Path(each["root"]).absolute()


def _is_vacant(root: Path) -> bool:
    # A broken link is not vacant: its data may be on a disk that is not mounted.
    return not any(root.iterdir()) if root.is_dir() else not os.path.lexists(root)


def _run_and_share(work: Callable[[], None], is_own_turn: bool) -> None:
    """Let some processes work while the others wait without a limit; an error is raised in all."""
    failure = None
    try:
        if is_own_turn:
            work()
    except (ConfigError, ZooError, OSError) as error:
        failure = error
    for shared in all_gather_object(failure):
        if shared is not None:
            raise failure or shared


def _ask_consent(archive: Archive, root: Path, has_consent: bool) -> None:
    offer = (
        f"{archive.title} is not in '{root}'. {archive.terms} Its authors' page is {archive.page}, "
        f"and the download is from {archive.url}"
    )
    is_terminal = all(stream is not None and stream.isatty() for stream in (sys.stdin, sys.stderr))
    if has_consent or is_terminal:
        write_line(offer)
    if has_consent:
        return
    if is_terminal:
        write_line("Accept these terms and download it? [y/N]")
        if sys.stdin.readline().strip().lower() in ("y", "yes"):
            return
    reason = "nothing was downloaded." if is_terminal else f"{offer} (untested)."
    raise ConfigError(
        f"{reason} To accept the terms and fetch it, add --download. If you have it already, give "
        "its folder with --data. To try the config without it, add --rehearse."
    )


def _fetch(archive: Archive, root: Path) -> None:
    """Fill a folder in one step, unless another process has done so."""
    if not _is_vacant(root):
        return
    root = root.resolve()
    if os.path.ismount(root) or root == Path.cwd():
        raise ConfigError(
            f"cannot put {archive.title} in place of '{root}', a mount point or the working "
            "directory. Set the root to a new folder in it."
        )
    try:
        with claim_file(root, wait=True, clean=False):
            if _is_vacant(root):
                _download_and_unpack(archive, root)
    except DownloadError as error:
        raise DownloadError(f"{error} {_describe_other_source(archive, root)}") from error
    except OSError as error:
        if error.errno is None or error.errno not in ADVICE_BY_ERRNO:
            raise
        raise WriteError(
            f"cannot write {archive.title} to '{root}': {os.strerror(error.errno)}. "
            f"{ADVICE_BY_ERRNO[error.errno]} What has arrived is kept in '{_staging_folder(root)}'."
            f" {_describe_other_source(archive, root)}"
        ) from error


def _describe_other_source(archive: Archive, root: Path) -> str:
    return f"Or get it from its authors at {archive.page} and unpack it to '{root}' yourself."


def _staging_folder(root: Path) -> Path:
    return root.with_name(f".{root.name}.download")


def _download_and_unpack(archive: Archive, root: Path) -> None:
    staging = _staging_folder(root)
    unpacked = staging / "unpacked"
    staging.mkdir(exist_ok=True)
    shutil.rmtree(unpacked, ignore_errors=True)  # of a process that was killed
    try:
        file = download(archive.url, staging, max_bytes=MAX_BYTES)
        unpack_tar(file, unpacked, MAX_BYTES)
        dataset = _find_dataset(unpacked, archive.folders)
        if not _is_vacant(root):
            raise ConfigError(f"'{root}' has got other files meanwhile. Move them, and try again.")
        with suppress(FileNotFoundError):
            root.rmdir()
        rename_with_retry(os.rename, dataset, root)
    except IntegrityError as error:
        shutil.rmtree(staging, ignore_errors=True)
        raise IntegrityError(
            f"cannot use {archive.url}: {error}. Nothing was kept. Try again. "
            f"{_describe_other_source(archive, root)}"
        ) from error
    finally:
        shutil.rmtree(unpacked, ignore_errors=True)
    shutil.rmtree(staging, ignore_errors=True)
    write_line(f"{archive.title} is now in '{root}'")


def _find_dataset(unpacked: Path, folders: tuple[str, ...]) -> Path:
    """Return the folder that has ``folders``, however the archive has wrapped it."""
    parents = (Path(parent) for parent, _, _ in os.walk(unpacked))
    root = next((parent for parent in parents if (parent / folders[0]).is_dir()), unpacked)
    for folder in folders:
        if not (root / folder).is_dir():
            raise IntegrityError(f"it lacks the folder {folder}")
    return root
