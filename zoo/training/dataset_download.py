"""Fetch the missing dataset of a config, once its user has accepted the terms.

Unpacking a ``.tar.gz`` that is not trusted.

Links have outwitted tarfile's own filters more than once. So only folders and plain files are made
here, and a link to a file of the archive becomes its copy.
"""

import gzip
import os
import posixpath
import shutil
import sys
import tarfile
import zlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path, PureWindowsPath
from typing import Any, NamedTuple

from mmengine.dist import all_gather_object, get_rank

from registry.config.edits import walk
from registry.errors import ConfigError
from registry.io.atomic import ADVICE_BY_ERRNO, WriteError, rename_with_retry
from registry.io.folders import claim_file
from registry.runtime.progress import progress_bar, write_line
from zoo.convert.download import MEGABYTE, download
from zoo.errors import DownloadError, IntegrityError, ZooError

CHUNK_BYTES = 1 << 20
DAMAGE_ERRORS = (tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError)
CLASH_ERRORS = (FileExistsError, IsADirectoryError, NotADirectoryError)  # a file and a folder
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


def unpack_tar(file: Path, folder: Path, max_bytes: int) -> None:
    """Unpack an archive into a new folder, which the caller removes after an error.

    Raises:
        IntegrityError: it is damaged, holds over ``max_bytes``, or reaches outside its folder. The
            message is a clause that begins with "it".
        OSError: the folder cannot be written.
    """
    folder.mkdir()
    try:
        with gzip.open(file, "rb") as stream, tarfile.open(fileobj=stream, mode="r|") as archive:
            _unpack_members(archive, folder, max_bytes)
            while stream.read(CHUNK_BYTES):  # gzip compares its checksum only at the end
                pass
    except (*DAMAGE_ERRORS, *CLASH_ERRORS) as error:
        raise IntegrityError(f"it is damaged ({error})") from error


def _unpack_members(archive: tarfile.TarFile, folder: Path, max_bytes: int) -> None:
    links = []
    size = 0
    for member in progress_bar(iter(archive.next, None), "unpacking", "files"):
        vars(archive)["members"].clear()  # tarfile keeps them all, and there may be millions
        path = _locate(member.name, folder)
        if member.isdir():
            path.mkdir(parents=True, exist_ok=True)
            continue
        path.parent.mkdir(parents=True, exist_ok=True)
        if member.issym() or member.islnk():
            start = posixpath.dirname(member.name) if member.issym() else ""
            target = posixpath.normpath(posixpath.join(start, member.linkname))
            links.append((path, _locate(target, folder)))
        elif content := archive.extractfile(member):
            size += member.size
            _check_size(size, max_bytes)
            with path.open("wb") as out:
                shutil.copyfileobj(content, out)
        else:
            raise IntegrityError(f"it holds {member.name!r}, which is neither a file nor a folder")
    for path, original in links:
        if not original.is_file():
            raise IntegrityError(f"it holds a link {path.name!r}, which leads to none of its files")
        size += original.stat().st_size
        _check_size(size, max_bytes)
        if path != original:
            shutil.copyfile(original, path)


def _locate(name: str, folder: Path) -> Path:
    path = PureWindowsPath(name)  # which knows both separators, and drives
    if path.anchor or ".." in path.parts or ":" in name:
        raise IntegrityError(f"it has a path outside its folder, {name!r}")
    return folder / name


def _check_size(size: int, max_bytes: int) -> None:
    if size > max_bytes:
        raise IntegrityError(f"it unpacks to more than {max_bytes:,} bytes")
