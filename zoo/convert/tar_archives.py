"""Unpacking a ``.tar.gz`` that is not trusted.

Links have outwitted tarfile's own filters more than once. So only folders and plain files are made
here, and a link to a file of the archive becomes its copy.
"""

import gzip
import posixpath
import shutil
import tarfile
import zlib
from pathlib import Path, PureWindowsPath

from registry.runtime.progress import progress_bar
from zoo.errors import IntegrityError

CHUNK_BYTES = 1 << 20
DAMAGE_ERRORS = (tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError)
CLASH_ERRORS = (FileExistsError, IsADirectoryError, NotADirectoryError)  # a file and a folder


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
