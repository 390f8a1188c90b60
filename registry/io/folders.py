"""The rule for what a command writes, which every such command follows through this module.

1. An output replaces only an earlier result of its kind, and no input: :func:`check_output`. It
   has one writer: :func:`claim_folder`, :func:`claim_file`.
2. A repeated command resumes, redoes what has changed, or refuses and names the difference. The
   record of the inputs is that of :mod:`registry.io.provenance`.
3. Nothing is left over. A claim removes the temporary files of killed writers, and
   :func:`remove_outdated` removes what only an earlier result had.
4. One bad input does not cost the others: :class:`LeftOut`.
"""

import contextlib
import hashlib
import os
import re
import traceback
from collections.abc import Iterable, Iterator, Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path

from registry.errors import MissingWeightsError
from registry.io import provenance
from registry.io.atomic import WriteError, find_stale_files, shorten
from registry.io.locks import exclusive_lock
from registry.runtime.progress import write_line
from registry.wording import list_some

_reentrant: ContextVar[tuple[str, ...]] = ContextVar("reentrant_claims", default=())
_claimed: ContextVar[tuple[Path, ...]] = ContextVar("claimed_files", default=())

MARK_BYTES = 1 << 20  # of each end of a file, in which its mark is sought
# The previews of a run and of a package, which have the mark of a command's result.
MODEL_PREVIEWS = ("held_out.gif", "training_frames.gif", "panels", "assets")


@dataclass(frozen=True, slots=True)
class FileKind:
    """A kind of result. Its files are known by their content, so they may be moved and copied.

    Attributes:
        name: for messages, without an article.
        suffixes: those that name a format which its writer has, in lower case; '' for none.
        mark: a regular expression for bytes that its files have near one of their ends, and that
            the user's own files of such a format lack.
    """

    name: str
    suffixes: tuple[str, ...]
    mark: bytes


_DRAWN = rb"[Dd]rawn by (a model of )?keypoint-zoo"  # in the comment of the file
PICTURE = FileKind("picture", (".png",), _DRAWN)
CLIP = FileKind("clip", (".mp4", ".gif"), _DRAWN)
REPORT = FileKind("report", (".html", ".htm", ""), rb"<h2>Usage</h2>\s*<pre>[^<]* YOUR_VIDEO")
# Rows of scores, or the object in which a command gives its findings or its error.
SCORES = FileKind(
    "file of scores",
    (".json", ""),
    rb'\A\[(\]\s*\Z|\s+\{[^\0]*"higher_is_better")|\n  "findings": \[|\A\{\s+"error": \{\s+"class"',
)


def check_output(
    path: Path, kind: FileKind | None, inputs: Iterable[str | Path] = (), flag: str = "--out"
) -> None:
    """Check, before the work, that a result may be written to a path.

    The path must be free, an empty file, or an earlier result of that kind. So a file that is read
    without being named, as in a folder of pictures or in a run, is safe too.

    Args:
        path: as the user has named it.
        kind: None checks only the inputs, for a writer that knows its own files in another way.
        inputs: what the result is made from. These are not replaced even if they are results.
        flag: with which the user has named the path, for messages.

    Raises:
        ValueError: it is an input under any name, has the suffix of another format, or holds
            something else.
    """
    if os.path.exists(path) and any(os.path.exists(i) and path.samefile(i) for i in inputs):
        raise ValueError(f"{flag} '{path}' is an input. Give another {flag}.")
    if kind is None:
        return
    if path.suffix.lower() not in kind.suffixes:
        raise ValueError(f"{flag} '{path}' must end in {' or '.join(filter(None, kind.suffixes))}.")
    if os.path.exists(path) and not is_replaceable(path, kind):
        raise ValueError(
            f"'{path}' exists, and is no {kind.name} that this command has written. Move it away, "
            f"or give another {flag}."
        )


def is_replaceable(path: Path, kind: FileKind) -> bool:
    """Return whether a path is an empty file or a result of a kind, and no part of a model."""
    real = Path(os.path.realpath(path))
    is_preview = any(
        part.name in MODEL_PREVIEWS and part.with_name(weights).is_file()
        for part in (real, real.parent)
        for weights in ("last.pth", "model.safetensors")
    )
    if is_preview or not path.is_file():
        return False
    with path.open("rb") as file:
        content = file.read(MARK_BYTES)
        file.seek(max(len(content), path.stat().st_size - MARK_BYTES))
        content += file.read()
    return not content or re.search(kind.mark, content) is not None


def is_claimed(file: Path) -> bool:
    """Return whether a file is an earlier result that this thread is about to replace."""
    return any(os.path.exists(path) and path.samefile(file) for path in _claimed.get())


@contextlib.contextmanager
def claim_folder(
    folder: Path,
    *,
    owner: str | None = None,
    flag: str = "--out",
    rank: int = 0,
    reentrant: bool = False,
) -> Iterator[None]:
    """Be the only writer of a folder; after success, remove what killed writers have left in it.

    A block that writes nothing leaves no new folder behind.

    Args:
        folder: it need not exist.
        owner: the command, if it writes a model. The folder of another one's model is refused.
        flag: with which the user has named the folder, for messages.
        rank: of this process, among several that write different parts of the folder.
        reentrant: let this thread claim the folder again within the block, as the runner does.

    Raises:
        ConfigError: another command is writing there, or the folder is another one's.
        OSError: it cannot be written.
    """
    if (key := os.path.realpath(folder)) in _reentrant.get():
        yield
        return
    with _lock(folder / f".claim{rank or ''}", folder, _busy_message(folder, flag)):
        if owner is not None:
            provenance.check_owner(folder, owner, flag)
        with _reentrant.set((*_reentrant.get(), key) if reentrant else _reentrant.get()):
            yield
        find_stale_files(folder, remove=True)  # not before, since a refusal changes nothing


@contextlib.contextmanager
def claim_file(
    path: Path,
    kind: FileKind | None = None,
    *,
    inputs: Iterable[str | Path] = (),
    wait: bool = False,
    clean: bool = True,
) -> Iterator[bool]:
    """Be the only writer of one result in a folder that may hold others.

    Args:
        path: a file, a folder that is replaced as a whole, or the stem of several files.
        kind, inputs: as for :func:`check_output`. Within the block, an earlier result of that kind
            is left out of the pictures of its folder.
        wait: for another writer, instead of refusing. This suits writes that take a moment.
        clean: first remove what killed writers have left beside it, which lists the folder.

    Yields:
        Whether the file system has locks, which also exclude writers on other machines.

    Raises:
        ConfigError: another command is writing the result.
        ValueError: :func:`check_output` refuses it.
        OSError: its folder cannot be written.
    """
    check_output(path, kind, inputs)
    with _lock(lock_file_of(path), path, "" if wait else _busy_message(path)) as has_locks:
        if clean:
            find_stale_files(path.parent, remove=True, recursive=False)
        with _claimed.set((*_claimed.get(), path) if kind else _claimed.get()):
            yield has_locks


def lock_file_of(path: Path) -> Path:
    """Return the file by which :func:`claim_file` locks a result."""
    return path.parent / f".{shorten(path.name)}.claim"


def _busy_message(path: Path, flag: str = "--out") -> str:
    return f"another command is writing '{path}' ({{}}). Wait for it, or give another {flag}."


@contextlib.contextmanager
def _lock(lock_file: Path, output: Path, busy: str) -> Iterator[bool]:
    """Like ``exclusive_lock``, but an error names the output instead of the hidden file."""
    with contextlib.ExitStack() as stack:
        try:
            has_locks = stack.enter_context(exclusive_lock(lock_file, busy))
        except OSError as error:
            if error.filename == str(lock_file):
                error.filename = str(output)
            raise
        yield has_locks


def remove_outdated(folder: Path, earlier: Mapping[str, str | None]) -> None:
    """Delete files of an earlier result that the present one lacks, and say so in one line.

    Args:
        folder: of the results.
        earlier: the SHA-256 with which each file was written, by its path from ``folder``. A file
            with another content is someone's work, so it is named and kept. None stands for any
            content, and '' for an unknown one.
    """
    removed, kept = list[Path](), list[Path]()
    for name, digest in earlier.items():
        is_inside = not Path(name).anchor and ".." not in Path(name).parts
        if is_inside and (file := folder / name).is_file():
            (removed if digest is None or digest == sha256(file) else kept).append(file)
    for file in removed:
        file.unlink()
        if file.parent != folder:
            with contextlib.suppress(OSError):  # it holds more
                file.parent.rmdir()
    for files, text in (removed, "removed, as"), (kept, "kept, but possibly"):
        if files:
            write_line(f"{text} outdated by the new result: {list_some(files)}")


def replace_outputs(folder: Path, result: str, files: Iterable[Path]) -> None:
    """Record the files of a named result in a folder, and remove those that it no longer has."""
    digests = {file.relative_to(folder).as_posix(): sha256(file) for file in files}
    outputs = provenance.read_record(folder).get("outputs", {})
    earlier = outputs.get(result, {})
    remove_outdated(folder, {name: earlier[name] for name in earlier if name not in digests})
    if digests != earlier:
        provenance.update_record(folder, outputs={**outputs, result: digests})


def sha256(file: Path) -> str:
    """Return the SHA-256 of all bytes of a file."""
    with file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()


class LeftOut:
    """Collects the errors of single inputs, so that a command goes on with the others.

    Args:
        kinds: the errors that concern only one input. A full disk and a failed download concern
            all, and are raised.

    Attributes:
        errors: the first error of each input, by its name.
    """

    def __init__(self, *kinds: type[Exception]) -> None:
        self.kinds = kinds
        self.errors: dict[str, Exception] = {}

    @contextlib.contextmanager
    def trying(self, name: object, *, announce: bool = True) -> Iterator[None]:
        """Run a block for one input; if it fails, note the error and go on after the block.

        Args:
            name: of the input.
            announce: print the error at once, so that the user can stop and mend the input.
        """
        try:
            yield
        except WriteError, MissingWeightsError:
            raise
        except self.kinds as error:
            traceback.clear_frames(error.__traceback__)  # they may hold frames of a video
            self.errors.setdefault(str(name), error)
            if announce:
                write_line(f"{name} is left out: {error}")

    def describe(self) -> list[str]:
        """Return a line for each input that has failed."""
        return [f"{name} is left out: {error}" for name, error in self.errors.items()]

    def raise_first(self) -> None:
        """Raise the first error, if there is one."""
        for error in self.errors.values():
            raise error
