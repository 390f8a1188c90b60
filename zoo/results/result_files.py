"""The files that ``predict`` wrote for one recording, replaced together when its tracks change."""

from __future__ import annotations

import os
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import numpy as np

from components.data.formats.result_formats import FORMATS, check_formats
from components.data.media.own_results import MASKS_SUFFIX, OVERLAY_NOTE, TABLE_SUFFIX
from components.visualization.images import write_png
from components.visualization.landmarks import draw_landmarks
from registry.io.atomic import rename_with_retry
from registry.io.folders import claim_file, sha256
from registry.runtime.progress import track_progress, write_line
from zoo.package.writer import staging_folder
from zoo.recordings.fingerprint import check_unchanged
from zoo.recordings.recording import Recording, VideoRecording
from zoo.results.clips import save_overlay
from zoo.results.drawing import draw_tracks, marker_reference_size
from zoo.results.output_folder import OutputFolder
from zoo.results.png_folder import unique_stems
from zoo.results.result_record import RECORD_SUFFIX, ResultRecord
from zoo.results.tracks import Tracks


class ResultFiles:
    """The results of a recording with several tracked individuals.

    A file that was changed by someone else, in a spreadsheet or in SLEAP, is never overwritten.

    Args:
        table: its ``NAME_landmarks.csv``.
        recording: its video or folder of images, if that has been moved.

    Attributes:
        tracks: as they were last saved.

    Raises:
        FileNotFoundError: the recording, or the record beside the table, is gone.
        ValueError: the path is no such table, or a result or the recording has changed since.
        ConfigError: the library of one of its formats is not installed.
    """

    def __init__(self, table: str | Path, recording: str | Path | None = None) -> None:
        self.table = Path(table)
        self.root, self.name = self.table.parent, self.table.name.removesuffix(TABLE_SUFFIX)
        if self.name == self.table.name:
            raise ValueError(
                f"'{table}' is not named NAME{TABLE_SUFFIX}. Give that result of `keypoint-zoo "
                "predict`, or the folder of a dataset."
            )
        self._record_file = self.root / (self.name + RECORD_SUFFIX)
        if not self._record_file.is_file():
            raise FileNotFoundError(
                f"'{table}' has no '{self._record_file.name}' beside it, which `keypoint-zoo "
                "predict` writes if it has tracked several individuals. Copy that file too, or "
                "repeat the prediction."
                if self.table.exists()
                else f"there is no table '{table}'. Check the path."
            )
        self._record = ResultRecord.read(self._record_file)
        self._record_digest = sha256(self._record_file)
        check_formats(self._record.formats)
        self._check_unchanged([self.table.name, *self._record.files])
        self.tracks = _locate_recording(self._record.tracks, recording)
        self._overlay = self.root / f"{self.name}_landmarks.mp4"
        self._outdated_overlay = self._overlay.with_suffix(".outdated.mp4")

    def restore(self) -> None:
        """Complete a save that was interrupted, and write the table again if it is gone."""
        present = self._check_unchanged(self._record.files)
        if not self.table.exists() or not present <= set(self._record.files.values()):
            write_line(f"{self.table}: the results are written again from {self._record_file}.")
            self._write(self.tracks)

    def save(self, tracks: Tracks) -> None:
        """Write all results anew; none is replaced before all are complete.

        The overlay video becomes ``NAME_landmarks.outdated.mp4`` until `redraw_overlay`.

        Raises:
            ValueError: a result was changed or is being written by someone else. Nothing is
                replaced.
            OSError: a file cannot be written. If `tracks` has changed nevertheless, the next call
                or `restore` replaces the remaining files.
        """
        self._write(tracks, outdates_overlay=True)

    def _write(self, tracks: Tracks, outdates_overlay: bool = False) -> None:
        record = self._record
        with staging_folder(self.table, wait=False) as stage:
            staged_record = stage / self._record_file.name
            OutputFolder(stage, ()).write(
                self.name, tracks, record.formats, size_columns=record.size_columns
            )
            record = ResultRecord.read(staged_record)
            if sha256(self._record_file) != self._record_digest:
                raise ValueError(
                    f"another program has written '{self._record_file}'. Run annotate again."
                )
            replaced = sorted(self._check_unchanged(record.files))
            is_proofread = outdates_overlay or self._record.is_proofread
            # An undone swap counts too, since a person has looked at that moment.
            swap_frames = sorted({*self._record.swap_frames, *_first_change(self.tracks, tracks)})
            record = replace(
                record, replaced=replaced, is_proofread=is_proofread, swap_frames=swap_frames
            )
            record.write(staged_record)
            digest = sha256(staged_record)
            if outdates_overlay and self._overlay.is_file():
                rename_with_retry(os.replace, self._overlay, self._outdated_overlay)
            # The record comes first: from then on, `restore` can finish the work.
            rename_with_retry(os.replace, staged_record, self._record_file)
            self._record, self._record_digest, self.tracks = record, digest, tracks
            for file in record.files:
                (self.root / file).parent.mkdir(exist_ok=True)
                rename_with_retry(os.replace, stage / file, self.root / file)

    def _check_unchanged(self, files: Iterable[str]) -> set[str]:
        """Return the digests of those files that exist; raise ValueError for an unknown one."""
        paths = (self.root / file for file in dict.fromkeys(files))
        digests = {path: sha256(path) for path in paths if path.is_file()}
        for path, digest in digests.items():
            if digest not in self._record.files.values() and digest not in self._record.replaced:
                raise ValueError(
                    f"'{path}' was changed after it was written, and a swap would overwrite that. "
                    "Rename it to keep the changes, and try again: it is then written anew."
                )
        return set(digests.values())

    def redraw_overlay(self) -> Path | None:
        """Draw the overlay video again if a save has outdated it, and return its path."""
        if not self._outdated_overlay.is_file() or not isinstance(self.tracks.source, str):
            return None
        write_line(f"Drawing {self._overlay} again. Ctrl-C leaves {self._outdated_overlay.name}.")
        video = VideoRecording(Path(self.tracks.source))
        with claim_file(self.table):
            if not self._outdated_overlay.is_file():  # predict has replaced the result meanwhile
                return None
            write_overlays(video, self.tracks, OutputFolder(self.root, [video.path]), self.name)
            self._outdated_overlay.unlink()
        return self._overlay

    def list_unmanaged(self) -> list[Path]:
        """Return the results that `save` leaves: images, masks, and formats of an earlier run."""
        names = [f"{self.name}_landmarks{end}" for end in ("", *(s for s, _ in FORMATS.values()))]
        names.append(self.name + MASKS_SUFFIX)
        paths = (self.root / name for name in names if name not in self._record.files)
        return [path for path in paths if path.exists()]


def _first_change(old: Tracks, new: Tracks) -> list[int]:
    """Return the first frame in which two tracks differ, if there is one."""
    if old.xy.shape != new.xy.shape:
        return []
    is_same = (old.xy == new.xy) | (np.isnan(old.xy) & np.isnan(new.xy))
    return [int(frame) for frame in np.flatnonzero(~is_same.all(axis=(1, 2, 3)))[:1]]


def _locate_recording(tracks: Tracks, recording: str | Path | None) -> Tracks:
    """Return the tracks with ``recording`` as their source, if given; check that it exists."""
    source = tracks.source
    if recording is not None:
        path = Path(recording).absolute()
        source = (
            str(path) if isinstance(source, str) else [str(path / Path(f).name) for f in source]
        )
    for file in [source] if isinstance(source, str) else source:
        if not Path(file).is_file():
            kind = "video" if isinstance(source, str) else "folder of images"
            raise FileNotFoundError(
                f"there is no file '{file}', in which these landmarks were found. Give the {kind} "
                "with --video PATH."
            )
    if recording is None:
        advice = "If it still shows the same frames, give it with --video PATH."
        check_unchanged(source, tracks.source_digest, advice)
    return replace(tracks, source=source)


def write_overlays(
    recording: Recording, tracks: Tracks, folder: OutputFolder, name: str
) -> tuple[Path, ...]:
    """Write ``NAME_landmarks.mp4``, or a PNG per image; none of a gone or replaced recording."""
    if recording.is_replaced:
        return ()
    if recording.reader is not None:
        path = folder.reserve(f"{name}_landmarks.mp4")
        recording.reader.skip_color_if_gray()
        return (save_overlay(recording, tracks, path, strict=False),)
    size, paths, stems = marker_reference_size(tracks), [], unique_stems(recording.images)
    indices = np.arange(len(recording.images))[tracks.predicted].tolist() if stems else []
    for t in track_progress(indices, len(indices), "drawing"):
        if not (file := recording.images[t]).is_file():
            continue
        if recording.is_images and tracks.xy.shape[1] == 1 and tracks.regions is None:
            scores = None if tracks.scores is None else tracks.scores[t, 0]
            image = draw_landmarks(
                recording.read_image(t), tracks.xy[t, 0], tracks.edges, scores=scores
            )
        else:
            image = draw_tracks(recording.read_image(t), tracks, t, size, trail=0)
        stem = name if file == recording.path else f"{name}_landmarks/{stems[t]}"
        paths.append(folder.reserve(f"{stem}_landmarks.png"))
        write_png(paths[-1], image, note=OVERLAY_NOTE)
    return tuple(paths)
