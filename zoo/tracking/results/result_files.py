"""The files that ``predict`` wrote for one recording, replaced together when its tracks change."""

import math
import os
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path

import numpy as np

from components.data.formats.result_formats import check_formats
from components.data.media.own_results import (
    CORRECTIONS_SUFFIX,
    MASKS_SUFFIX,
    OVERLAY_NOTE,
    TABLE_SUFFIX,
)
from components.data.media.recording import Recording
from components.visualization.images import write_png
from components.visualization.landmarks import draw_landmarks
from registry.io.atomic import rename_with_retry
from registry.io.folders import claim_file, sha256
from registry.runtime.progress import track_progress, write_line
from registry.type_aliases import Array
from zoo.package.writer import staging_folder
from zoo.tracking.results.clips import draw_tracks, marker_reference_size, save_overlay
from zoo.tracking.results.corrected_frames import (
    CorrectedFrame,
    Corrections,
    Pose,
    apply_corrections,
    copy_points,
    digest_frame,
    frame_key,
    locate,
    read_corrections,
    set_point,
    write_corrections,
)
from zoo.tracking.results.find_result import (
    FORMAT_SUFFIXES,
    find_result,
    locate_recording,
    read_record,
)
from zoo.tracking.results.output_folder import OutputFolder
from zoo.tracking.results.png_folder import unique_stems
from zoo.tracking.results.result_record import RECORD_SUFFIX, ResultRecord
from zoo.tracking.results.tracks import Tracks


class ResultFiles:
    """The results of a recording, which a person corrects.

    A file that was changed by someone else, in a spreadsheet or in SLEAP, is never overwritten.

    Args:
        path: one of its files, or its folder; see `find_result`.
        recording: its video or folder of images, if that has been moved.

    Attributes:
        table: its ``NAME_landmarks.csv``.
        tracks: with all corrections and swaps.
        has_changed: whether this object has written a change into the results.
        corrections, corrections_file: the frames whose points were corrected, and their file.

    Raises:
        FileNotFoundError: the result or its recording is gone.
        ValueError: a result cannot be read, or it or the recording has changed since.
        ConfigError: the library of one of its formats is not installed.
    """

    def __init__(self, path: str | Path, recording: str | Path | None = None) -> None:
        self.root, self.name = find_result(Path(path))
        self.table = self.root / (self.name + TABLE_SUFFIX)
        self.corrections_file = self.root / (self.name + CORRECTIONS_SUFFIX)
        self._record_file = self.root / (self.name + RECORD_SUFFIX)
        self._record = read_record(Path(path), recording)
        self._known_digests = self._digest_own_files()
        check_formats(self._record.formats)
        self._check_unchanged([self.table.name, *self._record.files])
        written = locate_recording(self._record.tracks, recording)
        corrections = read_corrections(self.corrections_file, self._record.discovered_by)
        self.tracks, self.corrections = apply_corrections(corrections, written)
        self._is_behind = not np.array_equal(self.tracks.xy, written.xy, equal_nan=True)
        self.has_changed = False
        self._overlay = self.root / f"{self.name}_landmarks.mp4"
        self._outdated_overlay = self._overlay.with_suffix(".outdated.mp4")

    def restore(self) -> None:
        """Complete a save that was interrupted, and write the table again if it is gone."""
        present = self._check_unchanged(self._record.files)
        is_complete = self.table.exists() and present <= set(self._record.files.values())
        if self._is_behind or (self._record_file.is_file() and not is_complete):
            write_line(f"{self.table}: the results are written again from {self._record_file}.")
            self._write(self.tracks, is_changed=self._is_behind)

    def correct(self, t: int, points: Array) -> None:
        """Save what a person has decided in a frame; `write_corrected` puts it into the results.

        Args:
            t: the frame.
            points: (N, K, 2) in pixels; infinite where hidden. Where they are NaN, the prediction
                stands, and a frame of only NaN is not corrected.

        Raises:
            ValueError: someone else has written the result.
        """
        tracks, key = copy_points(self.tracks), frame_key(self.tracks, t)
        poses = dict(self.corrections[key].poses if key in self.corrections else {})
        for n, placed in enumerate(points):
            pose = poses.pop(n, None) or Pose({}, {})
            decided, predicted = dict(pose.decided), dict(pose.predicted)
            scores = np.nan_to_num(tracks.confidence[t, n], nan=1)
            for k, name in enumerate(tracks.names):
                if decided.pop(name, "undecided") == "undecided":  # so the tracks have the model's
                    predicted[name] = [*tracks.xy[t, n, k].tolist(), float(scores[k])]
                    if math.isnan(predicted[name][0]):
                        del predicted[name]
                point: Sequence[float] | None = predicted.get(name)
                if not math.isnan(placed[k, 0]):
                    decided[name] = xy = None if math.isinf(placed[k, 0]) else placed[k].tolist()
                    point = xy and (*xy, 1.0)
                if name in decided or name in pose.decided:
                    set_point(tracks, (t, n, k), point)
            if decided or predicted:
                poses[n] = Pose(decided, predicted)
        corrections = {**self.corrections, key: CorrectedFrame(poses, digest_frame(tracks, t))}
        if not any(pose.decided for pose in poses.values()):
            del corrections[key]
        with claim_file(self.table, clean=False):
            self._write_corrections(corrections)
        self.tracks, self._is_behind = tracks, True

    def write_corrected(self) -> None:
        """Write all results anew if they lack a correction; errors are those of `swap`."""
        if self._is_behind:
            self._write(self.tracks, is_changed=True)

    def swap(self, first: int, second: int, start: int) -> None:
        """Exchange two individuals as ``Tracks.swapped`` does, and write all results anew.

        None is replaced before all are complete. The overlay video becomes
        ``NAME_landmarks.outdated.mp4`` until `redraw_overlay`.

        Raises:
            ValueError: a result was changed or is being written by someone else. Nothing is
                replaced.
            OSError: a file cannot be written. If `tracks` has changed nevertheless, the next call
                or `restore` replaces the remaining files.
        """
        tracks, corrections = self.tracks.swapped(first, second, start), dict(self.corrections)
        for t, key in locate(corrections, tracks).items():
            others = {first: second, second: first} if t >= start else {}
            poses = {others.get(n, n): pose for n, pose in corrections[key].poses.items()}
            corrections[key] = replace(corrections[key], poses=poses)
        self._write(tracks, is_changed=True, swap_frame=start, corrections=corrections)

    def _digest_own_files(self) -> list[str]:
        files = self._record_file, self.corrections_file
        return [sha256(file) if file.is_file() else "" for file in files]

    def _check_sole_writer(self) -> None:
        if self._digest_own_files() != self._known_digests:
            raise ValueError(f"another program has written '{self.table}'. Run annotate again.")

    def _write_corrections(self, corrections: Corrections) -> None:
        self._check_sole_writer()
        write_corrections(
            self.corrections_file, corrections, self.tracks, self._record.discovered_by
        )
        self.corrections, self._known_digests = corrections, self._digest_own_files()

    def _write(
        self,
        tracks: Tracks,
        *,
        is_changed: bool,
        swap_frame: int | None = None,
        corrections: Corrections | None = None,
    ) -> None:
        record = self._record
        with staging_folder(self.table, wait=False) as stage:
            staged_record = stage / self._record_file.name
            OutputFolder(stage, ()).write(
                self.name, tracks, record.formats, size_columns=record.size_columns
            )
            record = ResultRecord.read(staged_record)
            self._check_sole_writer()
            replaced = sorted(self._check_unchanged(record.files))
            # An undone swap counts too, since a person has looked at that moment.
            swaps = [] if swap_frame is None else [swap_frame]
            record = replace(
                record,
                replaced=replaced,
                is_proofread=self._record.is_proofread or bool(swaps),
                swap_frames=sorted({*self._record.swap_frames, *swaps}),
                origin=self._record.origin,
                discovered_by=self._record.discovered_by,
            )
            record.write(staged_record)
            if is_changed and self._overlay.is_file():
                rename_with_retry(os.replace, self._overlay, self._outdated_overlay)
            # The record comes first: from then on, `restore` can finish the work.
            rename_with_retry(os.replace, staged_record, self._record_file)
            self._record, self.tracks = record, tracks
            self._known_digests = self._digest_own_files()
            self._is_behind, self.has_changed = True, self.has_changed or is_changed
            if corrections:
                self._write_corrections(corrections)
            for file in record.files:
                (self.root / file).parent.mkdir(exist_ok=True)
                rename_with_retry(os.replace, stage / file, self.root / file)
            self._is_behind = False

    def _check_unchanged(self, files: Iterable[str]) -> set[str]:
        """Return the digests of those files that exist; raise ValueError for an unknown one."""
        paths = (self.root / file for file in dict.fromkeys(files))
        digests = {path: sha256(path) for path in paths if path.is_file()}
        for path, digest in digests.items():
            if digest not in self._record.files.values() and digest not in self._record.replaced:
                raise ValueError(
                    f"'{path}' was changed after it was written, and a correction would "
                    "overwrite that. Rename it to keep the changes, and try again: it is then "
                    "written anew."
                )
        return set(digests.values())

    def redraw_overlay(self) -> Path | None:
        """Draw the overlay again if a change has outdated it, and return its path."""
        if not isinstance(self.tracks.source, str):
            return self._redraw_images()
        if not self._outdated_overlay.is_file():
            return None
        write_line(f"Drawing {self._overlay} again. Ctrl-C leaves {self._outdated_overlay.name}.")
        video = Recording(Path(self.tracks.source))
        with claim_file(self.table):
            if not self._outdated_overlay.is_file():  # predict has replaced the result meanwhile
                return None
            write_overlays(video, self.tracks, OutputFolder(self.root, [video.path]), self.name)
            self._outdated_overlay.unlink()
        return self._overlay

    def _redraw_images(self) -> Path | None:
        images = list(map(Path, self.tracks.source))
        picture, folder = (self.root / f"{self.name}_landmarks{end}" for end in (".png", ""))
        if not self.has_changed or not (picture.is_file() or folder.is_dir()):
            return None
        recording = Recording(images[0].parent if folder.is_dir() else images[0], images)
        with claim_file(self.table):
            write_overlays(recording, self.tracks, OutputFolder(self.root, images), self.name)
        return folder if folder.is_dir() else picture

    def list_unmanaged(self) -> list[Path]:
        """Return the results that a change leaves: masks, and formats of an earlier run."""
        names = [self.name + suffix for suffix in (*FORMAT_SUFFIXES.values(), MASKS_SUFFIX)]
        paths = (self.root / name for name in names if name not in self._record.files)
        return [path for path in paths if path.exists()]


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
        if recording.is_images and tracks.xy.shape[1] == 1 and not (tracks.regions or tracks.zones):
            scores = None if tracks.scores is None else tracks.scores[t, 0]
            image = draw_landmarks(recording.read(t), tracks.xy[t, 0], tracks.edges, scores=scores)
        else:
            image = draw_tracks(recording.read(t), tracks, t, size, trail=0)
        stem = name if file == recording.path else f"{name}_landmarks/{stems[t]}"
        paths.append(folder.reserve(f"{stem}_landmarks.png"))
        write_png(paths[-1], image, note=OVERLAY_NOTE)
    return tuple(paths)
