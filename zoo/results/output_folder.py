"""Names of the files that ``predict`` writes, and the guard against overwriting inputs."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import count
from os.path import realpath  # unlike Path.resolve, it does not raise for a loop of links
from pathlib import Path

from zoo.package.backbones import file_sha256
from zoo.recordings.recording import recording_name
from zoo.results.result_record import DIGESTS_SUFFIX, RECORD_SUFFIX, ResultRecord, write_digests
from zoo.results.track_formats import (
    DEEPLABCUT_SCORER,
    FORMATS,
    write_deeplabcut,
    write_doubtful,
    write_tracks,
)
from zoo.results.tracks import Tracks

DOUBTFUL_SUFFIX = "_doubtful.csv"


class OutputFolder:
    """The folder ``--out``, in which no file is written twice or over an input.

    Args:
        root: the folder; it need not exist.
        inputs: paths that must not be written.
    """

    def __init__(self, root: Path, inputs: Iterable[str | Path]) -> None:
        self.root = root
        self._protected = set(map(realpath, inputs))
        self._recordings: dict[str, Path] = {}  # by the name of their results

    def protect(self, paths: Iterable[Path]) -> None:
        """Add inputs that must not be written."""
        self._protected.update(map(realpath, paths))

    def result_name(self, recording: Path) -> str:
        """Return a recording's name, prefixed with its folders if another one has that name."""
        path, name = recording.absolute(), ""
        for part in reversed((*path.parent.parts[1:], recording_name(path))):
            name = f"{part}_{name}" if name else part
            if self._recordings.setdefault(name, path) == path:
                break
        return name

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

    def write(
        self,
        name: str,
        tracks: Tracks,
        formats: Sequence[str],
        *,
        size_columns: bool = True,
        is_proofread: bool = False,
        swap_frames: Sequence[int] = (),
    ) -> list[Path]:
        """Write the CSV and one file per format, then the further files that some formats have.

        Several tracked individuals also get ``NAME_doubtful.csv``, the moments at which identities
        may be wrong, and ``NAME_tracks.npz``, from which a swap writes all files anew. Other
        results get ``NAME_results.sha256``, their digests. These three are not among the returned
        paths, which programs read by position.

        Args:
            name: from `result_name`.
            tracks: what to write.
            formats: keys of `FORMATS`.
            size_columns: give the CSV the columns ``width`` and ``height``, if they are known.
            is_proofread: whether a person has corrected the identities.
            swap_frames: from which on they did so.
        """
        formats = list(dict.fromkeys(("csv", *formats)))
        contents = {
            "csv": tracks if size_columns else replace(tracks, sizes=None),
            "nwb": tracks.individual(0),
        }
        # If this call is interrupted, these would describe other results than those beside them.
        if is_proofread:  # the record holds the only copy of the corrections, so it is never gone
            pending = ResultRecord(tracks, formats, size_columns, {}, (), True, swap_frames)
            pending.write(self.check_free(name + RECORD_SUFFIX))
        else:
            self._remove_outdated(name + RECORD_SUFFIX)
        self._remove_outdated(name + DOUBTFUL_SUFFIX)
        paths = []
        for format_name in formats:
            paths.append(self.reserve(f"{name}_landmarks{FORMATS[format_name][0]}"))
            write_tracks(contents.get(format_name, tracks), format_name, paths[-1])
        for format_name in formats:
            if format_name == "nwb":
                paths += self._write_other_nwb_files(name, tracks)
            elif format_name in ("dlc", "dlc-h5"):
                paths.append(self._write_as_deeplabcut_does(name, tracks, format_name))
        has_identities = tracks.tracked and tracks.xy.shape[1] > 1
        written = list(paths)
        if has_identities or tracks.doubtful:
            written.append(self.reserve(name + DOUBTFUL_SUFFIX))
            write_doubtful(tracks, written[-1])
        files = {path.relative_to(self.root).as_posix(): file_sha256(path) for path in written}
        if has_identities:
            record = ResultRecord(
                tracks, formats, size_columns, files, (), is_proofread, swap_frames
            )
            record.write(self.reserve(name + RECORD_SUFFIX))
            self._remove_outdated(name + DIGESTS_SUFFIX)
        else:
            write_digests(self.reserve(name + DIGESTS_SUFFIX), files)
        return paths

    def _remove_outdated(self, file_name: str) -> None:
        if realpath(self.root / file_name) not in self._protected:
            (self.root / file_name).unlink(missing_ok=True)

    def _write_other_nwb_files(self, name: str, tracks: Tracks) -> list[Path]:
        """Give each individual after the first its own file, as ndx-pose's readers require."""
        paths = []
        for index in count(1):
            file_name = f"{name}_landmarks_individual{index + 1}.nwb"
            path = self.root / file_name
            if index < tracks.xy.shape[1]:
                paths.append(self.reserve(file_name))
                write_tracks(tracks.individual(index), "nwb", path)
            elif path.is_file() and realpath(path) not in self._protected:
                path.unlink()  # an earlier result with more individuals would be read with this one
            else:
                break
        return paths

    def _write_as_deeplabcut_does(self, name: str, tracks: Tracks, format_name: str) -> Path:
        """Write ``FORMAT/<video><scorer>.*``.

        DeepLabCut looks for that name, with ``_el`` (its default tracker) for several animals.
        SimBA takes what precedes ``DLC_`` as the video's name. keypoint-MoSeq reads every table in
        a folder, so each format has a folder to itself.
        """
        tracker, other_tracker = ("_el", "") if tracks.xy.shape[1] > 1 else ("", "_el")
        suffix = ".csv" if format_name == "dlc" else ".h5"
        stem = f"{format_name}/{name}{DEEPLABCUT_SCORER}"
        path = self.reserve(f"{stem}{tracker}{suffix}")
        write_deeplabcut(tracks, path)
        # consumers would read it beside, or in place of, this
        self._remove_outdated(f"{stem}{other_tracker}{suffix}")
        return path
