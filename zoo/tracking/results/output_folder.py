"""The files that ``predict`` writes, in a folder that it may share with other commands."""

import contextlib
import csv
import os
import shutil
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import accumulate, chain, count, takewhile
from os.path import realpath  # unlike Path.resolve, it does not raise for a loop of links
from pathlib import Path

from components.data.formats.csv_tables import time_decimals
from components.data.formats.deeplabcut import DEEPLABCUT_SCORER
from components.data.formats.result_formats import FORMATS, check_formats, write_result
from components.data.formats.spreadsheet import escape_cell
from components.data.media.files import recording_name
from components.data.media.own_results import (
    DRAWN_FILE_SUFFIXES,
    OVERLAY_SUFFIXES,
    TABLE_SUFFIX,
    name_of_drawn,
)
from registry.errors import ConfigError
from registry.io.atomic import (
    WriteError,
    atomic_write,
    copy_permissions,
    find_stale_files,
    rename_with_retry,
    shorten,
    translate_disk_errors,
    write_text,
)
from registry.io.folders import (
    CLIP,
    FileKind,
    check_output,
    claim_file,
    is_replaceable,
    remove_outdated,
    sha256,
)
from registry.migrations.results import FORMER_RECORD_SUFFIXES
from registry.runtime.precision import EXACT, LOWER_PRECISIONS
from registry.runtime.progress import write_line
from registry.wording import list_some
from zoo.tracking.results.earlier_work import EarlierWork
from zoo.tracking.results.result_record import (
    PRECISION_SUFFIX,
    RECORD_SUFFIX,
    EarlierResult,
    ResultRecord,
)
from zoo.tracking.results.tracks import Tracks, to_labels
from zoo.tracking.results.zone_tables import ZONE_SUFFIXES, make_zone_tables
from zoo.tracking.results.zones import BIN_COLUMNS, VISIT_COLUMNS, ZONE_COLUMNS

DOUBTFUL_SUFFIX = "_doubtful.csv"
PENDING_RECORD = "pending.npz"
TABLE = FileKind("table", (".csv",), rb"\A(\xef\xbb\xbf)?file,")
# An overlay or a cut-out by its note, a table that an interrupted call has left by its header, and
# the file that names a precision.
MARKS = (
    CLIP.mark,
    rb"\Aframe,time,individuals,reason",
    *(
        rb"\Arecording\t" + "\t".join(columns).encode()
        for columns in (ZONE_COLUMNS, VISIT_COLUMNS, BIN_COLUMNS)
    ),
    rb"\A(%b)\s*\Z" % "|".join(LOWER_PRECISIONS).encode(),
)
MARKED = FileKind("result", (), b"|".join(MARKS))
DEEPLABCUT_SUFFIXES = {"dlc": ".csv", "dlc-h5": ".h5"}  # by format, which names their folder


def without_overlays(inputs: Sequence[Path], root: Path) -> list[Path]:
    """Leave out the overlays of other inputs, which a repeated ``*.mp4 --out .`` would include."""
    given, kept = set(map(realpath, inputs)), []
    for path in inputs:
        name = name_of_drawn(path)
        if name is not None and realpath(path.parent) == realpath(root):
            source = EarlierResult.read(root, name).source
            has_own_result = (root / (path.stem + TABLE_SUFFIX)).exists()
            if source and realpath(source) in given and not has_own_result:
                write_line(f"{path} is skipped: it is the overlay of another input.")
                continue
        kept.append(path)
    return kept


def copy_aside(root: Path, stem: str, files: Iterable[str], *, move: bool = False) -> Path:
    """Copy files of a folder, given by their paths from it, into its new subfolder ``STEM_N``."""
    folders = (root / f"{stem}_{number}" for number in count(1))
    folder = next(folder for folder in folders if not folder.exists())
    for file in files:
        with atomic_write(folder / file) as temporary:
            shutil.copy(root / file, temporary)
        if move:
            (root / file).unlink()
    return folder


class OutputFolder:
    """The folder ``--out``, in which no file is written twice or over an input.

    Args:
        root: the folder; it need not exist.
        inputs: paths that must not be written.
    """

    def __init__(self, root: Path, inputs: Iterable[str | Path]) -> None:
        self.root = root
        self.earlier_work = EarlierWork(root)
        self._protected = set(map(realpath, inputs))
        self._recordings: dict[str, Path] = {}  # by the name of their results
        self._is_clean = False

    @contextlib.contextmanager
    def claim(self, name: str) -> Iterator[None]:
        """Be the only writer of the results of one name; see ``registry.io.folders``."""
        with claim_file(self.root / (name + TABLE_SUFFIX), clean=not self._is_clean):
            shared = () if self._is_clean else DEEPLABCUT_SUFFIXES
            for subfolder in (f"{name}_landmarks", *shared):
                find_stale_files(self.root / subfolder, remove=True, recursive=False)
            self._is_clean = True  # listing a large folder again for each input would be slow
            yield

    def protect(self, paths: Iterable[Path]) -> None:
        """Add inputs that must not be written."""
        self._protected.update(map(realpath, paths))

    def result_name(self, recording: Path) -> str:
        """Return a recording's name, prefixed with its folders if another one has that name."""
        path = recording.absolute()
        parts = (recording_name(path), *reversed(path.parent.parts[1:]))
        prefixed = accumulate(parts, lambda name, folder: f"{folder}_{name}")
        names = chain(prefixed, (f"{parts[0]}_{number}" for number in count(2)))
        return next(name for name in names if self._recordings.setdefault(name, path) == path)

    def reserve(self, file_name: str) -> Path:
        """Return the path of a result, which no other may take; see :meth:`check_free`."""
        path = self.check_free(file_name)
        self.protect([path])
        return path

    def check_free(self, file_name: str) -> Path:
        """Return the path of a result.

        Raises:
            ValueError: it is an input, or was reserved before.
        """
        path = self.root / file_name
        if realpath(path) in self._protected:
            raise ValueError(
                f"'{path}' is an input, or the result of another one. Give another --out, or "
                "rename the input."
            )
        return path

    def check_names(self, name: str) -> None:
        """Keep the files of a user that have the names of a result from being replaced or removed.

        Beside an earlier result, which may bear no marks, they are moved to ``NAME_kept_N/``.

        Raises:
            ValueError: there is such a file, and no earlier result.
        """
        earlier = EarlierResult.read(self.root, name)
        own = {*earlier.digests, *[name + RECORD_SUFFIX] * bool(earlier.record)}
        if earlier.digests and not earlier.record:
            own.update(name + suffix for suffix in FORMER_RECORD_SUFFIXES)
        others = DOUBTFUL_SUFFIX, RECORD_SUFFIX, *ZONE_SUFFIXES, PRECISION_SUFFIX
        suffixes = *DRAWN_FILE_SUFFIXES, *others, *FORMER_RECORD_SUFFIXES
        paths = [self.root / (name + suffix) for suffix in suffixes]
        paths += (self.root / f"{name}_landmarks").glob("*_landmarks.png")
        foreign = [
            path
            for path in filter(self._is_result, paths)
            if self._relative(path) not in own and not is_replaceable(path, MARKED)
        ]
        if foreign and not (own or is_replaceable(self.root / (name + TABLE_SUFFIX), TABLE)):
            check_output(foreign[0], replace(MARKED, suffixes=(foreign[0].suffix,)))
        if foreign:
            folder = copy_aside(self.root, f"{name}_kept", map(self._relative, foreign), move=True)
            write_line(f"{list_some(foreign, 1)} may be yours, and is moved to {folder}.")

    def earlier_formats(self, name: str, earlier: EarlierResult) -> list[str]:
        """Return the formats of an earlier result that can be written again over their files."""
        formats = []
        for format_name, (suffix, _) in FORMATS.items():
            path = self.root / f"{name}_landmarks{suffix}"
            is_recorded = path.name in earlier.digests and self._is_result(path)
            if is_recorded and sha256(path) in (earlier.digests[path.name], *earlier.replaced):
                with contextlib.suppress(ConfigError):  # its library is gone
                    check_formats([format_name])
                    formats.append(format_name)
        return formats

    @contextlib.contextmanager
    def stage_overlays(
        self, name: str, draw: Callable[[OutputFolder], Sequence[Path]]
    ) -> Iterator[dict[Path, Path]]:
        """Have overlays drawn into a hidden folder; yield each file there by its reserved path.

        `write` puts them in place with their tables, so that a failure leaves both as they were.
        """
        with self._staging_folder(name, "drawn") as stage:
            files = draw(OutputFolder(stage, ()))
            yield {self.reserve(file.relative_to(stage).as_posix()): file for file in files}

    def remove_outdated_overlays(
        self, name: str, tracks: Tracks, drawn: Sequence[Path], *, size_columns: bool
    ) -> None:
        """Delete the overlays that were not drawn now, unless they show these very points."""
        paths = {self.root / (name + suffix) for suffix in OVERLAY_SUFFIXES}
        paths.update((self.root / f"{name}_landmarks").glob("*_landmarks.png"))
        outdated = sorted(filter(self._is_result, paths.difference(drawn)))
        if outdated and not drawn and (table := self.root / (name + TABLE_SUFFIX)).is_file():
            with tempfile.TemporaryDirectory() as temporary:
                new = Path(temporary, "new.csv")
                (tracks if size_columns else replace(tracks, sizes=None)).save(new)
                if sha256(new) == sha256(table):
                    return
        remove_outdated(self.root, {self._relative(path): None for path in outdated})

    def write(
        self,
        name: str,
        tracks: Tracks,
        formats: Sequence[str],
        *,
        size_columns: bool = True,
        is_proofread: bool = False,
        swap_frames: Sequence[int] = (),
        discovered_by: str = "",
        renewed: Sequence[str] = (),
        earlier: Mapping[str, str] | None = None,
        overlays: Mapping[Path, Path] | None = None,
    ) -> list[Path]:
        """Write the CSV and one file per format, then the further files that some formats have.

        None is replaced before all are complete.

        ``NAME_tracks.npz`` is the record, from which a correction writes all files anew. Several
        tracked individuals also get ``NAME_doubtful.csv``, the moments at which identities may be
        wrong, and tracks with regions or zones get the tables of `make_zone_tables`. These are
        not among the returned paths, which programs read by position.

        Args:
            name: from `result_name`.
            tracks: what to write.
            formats: keys of `FORMATS`.
            size_columns: give the CSV the columns ``width`` and ``height``, if they are known.
            is_proofread: whether a person has corrected the identities.
            swap_frames: from which on they did so.
            discovered_by: as in `ResultRecord`.
            renewed: further formats, whose files are not among the returned paths either.
            earlier: the digests of the result that this one replaces. Those of its files that this
                one lacks are removed, or named if they are edited or have no digest. None is for
                a scratch folder.
            overlays: from `stage_overlays`.
        """
        requested = list(dict.fromkeys(("csv", *formats)))
        formats = list(dict.fromkeys((*requested, *renewed)))
        record_file = self.reserve(name + RECORD_SUFFIX)
        with self._staging_folder(name, "staged") as stage:
            made = _write_tables(stage, name, tracks, formats, size_columns)
            paths = {file: self.reserve(file) for file in made}
            files = {file: sha256(stage / file) for file in made}
            record = ResultRecord(
                tracks,
                formats,
                size_columns,
                files,
                is_proofread=is_proofread,
                swap_frames=swap_frames,
                discovered_by=discovered_by,
            )
            record.write(stage / record_file.name)
            # The record comes first, and knows the files of both results. So whichever command
            # follows an interruption can finish the work.
            present = {sha256(path) for path in paths.values() if path.is_file()}
            if replaced := sorted(present.difference(files.values())):
                replace(record, replaced=replaced).write(stage / PENDING_RECORD)
            self._remove_outdated_tables(name, formats, earlier)
            _move(stage / (PENDING_RECORD if replaced else record_file.name), record_file)
            for path, drawn in (overlays or {}).items():
                _move(drawn, path)
            for file, path in paths.items():
                _move(stage / file, path)
            if replaced:
                _move(stage / record_file.name, record_file)
        for suffix in FORMER_RECORD_SUFFIXES:
            self._remove_outdated(name + suffix)
        return [paths[file] for file, format_name in made.items() if format_name in requested]

    @contextlib.contextmanager
    def _staging_folder(self, name: str, suffix: str) -> Iterator[Path]:
        """Yield an empty hidden folder for a result, whose only writer may reuse its name."""
        stage = self.root / f".{shorten(name)}.{suffix}"
        shutil.rmtree(stage, ignore_errors=True)  # of a killed writer
        try:
            with translate_disk_errors(self.root):
                self.root.mkdir(parents=True, exist_ok=True)
                stage.mkdir(0o700)  # the files that it replaces may be private
            yield stage
        except WriteError as error:
            raise WriteError(str(error).replace(stage.name + os.sep, "")) from error
        finally:
            shutil.rmtree(stage, ignore_errors=True)

    def _remove_outdated_tables(
        self, name: str, formats: Sequence[str], earlier: Mapping[str, str] | None
    ) -> None:
        """Delete the tables of an earlier result that are not reserved for the new one."""
        self._remove_outdated(name + DOUBTFUL_SUFFIX)
        for format_name in DEEPLABCUT_SUFFIXES.keys() & formats:
            for file in _name_as_deeplabcut_does(name, format_name):
                self._remove_outdated(file)  # consumers would read it in place of the new one
        if earlier is not None:
            others = map(self._relative, filter(self._is_result, self._possible_tables(name)))
            remove_outdated(self.root, {file: earlier.get(file, "") for file in others})

    def record_precision(self, name: str, precision: str) -> None:
        """Write ``NAME_precision.txt``; a result in float32 has no such file."""
        if precision == EXACT:
            self._remove_outdated(name + PRECISION_SUFFIX)
            return
        write_text(self.reserve(name + PRECISION_SUFFIX), f"{precision}\n")

    def _possible_tables(self, name: str) -> Iterator[Path]:
        """Yield the paths that any format can give to the results of a name."""
        yield from (self.root / f"{name}_landmarks{suffix}" for suffix, _ in FORMATS.values())
        yield from (self.root / (name + suffix) for suffix in ZONE_SUFFIXES)
        for format_name in DEEPLABCUT_SUFFIXES:
            yield from (self.root / file for file in _name_as_deeplabcut_does(name, format_name))
        others = (self.root / f"{name}_landmarks_individual{n}.nwb" for n in count(2))
        yield from takewhile(
            lambda path: path.is_file() or realpath(path) in self._protected, others
        )

    def _is_result(self, path: Path) -> bool:
        """Return whether a file exists, and is neither an input nor written by this command."""
        return path.is_file() and realpath(path) not in self._protected

    def _relative(self, path: Path) -> str:
        return path.relative_to(self.root).as_posix()

    def _remove_outdated(self, file_name: str) -> None:
        if realpath(self.root / file_name) not in self._protected:
            (self.root / file_name).unlink(missing_ok=True)


def _write_tables(
    folder: Path, name: str, tracks: Tracks, formats: Sequence[str], size_columns: bool
) -> dict[str, str]:
    """Write all tables of a result; return the format of each, or '', by its path in the folder."""
    made: dict[str, str] = {}

    def write(file: str, format_name: str, content: Tracks, **options: str) -> None:
        write_result(to_labels(content), format_name, folder / file, **options)
        made[file] = format_name

    contents = {
        "csv": tracks if size_columns else replace(tracks, sizes=None),
        "nwb": tracks.individual(0),
    }
    for each in formats:
        write(f"{name}_landmarks{FORMATS[each][0]}", each, contents.get(each, tracks))
    count = tracks.xy.shape[1]
    for each in formats:
        if each == "nwb":
            # Each further individual gets its own file, as ndx-pose's readers require.
            for n in range(1, count):
                write(f"{name}_landmarks_individual{n + 1}.nwb", each, tracks.individual(n))
        elif each in DEEPLABCUT_SUFFIXES:
            of_one, of_several = _name_as_deeplabcut_does(name, each)
            write(of_several if count > 1 else of_one, each, tracks, scorer=DEEPLABCUT_SCORER)
    if (tracks.tracked and count > 1) or tracks.doubtful:
        write_doubtful(tracks, folder / (name + DOUBTFUL_SUFFIX))
        made[name + DOUBTFUL_SUFFIX] = ""
    for suffix, table in make_zone_tables(tracks).items():
        table.write(name, folder / (name + suffix))
        made[name + suffix] = ""
    return made


def _name_as_deeplabcut_does(name: str, format_name: str) -> tuple[str, str]:
    """Return ``FORMAT/<video><scorer>.*`` for one animal, and for several.

    DeepLabCut looks for that name, with ``_el`` (its default tracker) for several animals.
    SimBA takes what precedes ``DLC_`` as the video's name. keypoint-MoSeq reads every table in
    a folder, so each format has a folder to itself.
    """
    stem = f"{format_name}/{name}{DEEPLABCUT_SCORER}"
    suffix = DEEPLABCUT_SUFFIXES[format_name]
    return stem + suffix, f"{stem}_el{suffix}"


def _move(staged: Path, target: Path) -> None:
    with translate_disk_errors(target):
        target.parent.mkdir(exist_ok=True)
        copy_permissions(target, staged)
        rename_with_retry(os.replace, staged, target)


def write_doubtful(tracks: Tracks, target: Path) -> None:
    """Write a row per doubtful moment atomically: frame from 0, seconds, individuals from 1.

    If the individuals have names, a last column gives these.
    """
    decimals, has_names = time_decimals(tracks.times), bool(tracks.individuals)
    with atomic_write(target) as path, path.open("w", encoding="utf-8", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(["frame", "time", "individuals", "reason", *["names"] * has_names])
        for moment in tracks.doubtful:
            time = "NaN" if tracks.times is None else f"{tracks.times[moment.frame]:.{decimals}f}"
            individuals = " ".join(str(index + 1) for index in moment.individuals)
            texts = [moment.reason]
            if has_names:
                texts.append(" and ".join(tracks.individuals[i] for i in moment.individuals))
            writer.writerow([moment.frame, time, individuals, *map(escape_cell, texts)])
