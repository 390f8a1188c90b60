"""The server side of the labelling page for a result of ``predict``, which a person corrects."""

import time
import zlib
from collections.abc import Iterator
from functools import lru_cache
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.grayscale import expand_gray
from components.data.media.images import Pixels, read_frame
from components.data.media.video import (
    DEFAULT_FPS,
    MAX_WITHHELD_FRAMES,
    MIN_SEEK_FRAMES,
    VideoReader,
)
from components.visualization.landmarks import UNSURE_SCORE
from registry.type_aliases import Array
from zoo.tracking.annotate.page_points import PagePoints, from_page, is_same, to_page
from zoo.tracking.annotate.serving import SerialSession, encode_jpeg
from zoo.tracking.results.clips import TRAIL_FRAMES
from zoo.tracking.results.corrected_frames import Pose, frame_key, locate
from zoo.tracking.results.doubtful_frames import find_doubts
from zoo.tracking.results.result_files import ResultFiles
from zoo.tracking.results.tracks import Tracks

NUM_DOUBTFUL_FRAMES = 50
NUM_CACHED_IMAGES = 64  # a moment is stepped through back and forth
MAX_WRITE_SECONDS = 1.0  # results that take longer are written at the end, and not at each click
SAME_POINT_PX = 1e-3  # between a prediction and the copy of it that the page sends back


class ResultSession(SerialSession):
    """Shows the frames of a result, and saves corrected points and swaps to all of its files.

    Args:
        path, recording: as for `ResultFiles`.
        num_frames: the most frames with doubtful points that are proposed.

    Attributes:
        results: the files, and their tracks.
        swaps: two individuals and the first frame, all from 0, of each swap that was not undone.

    Raises:
        OSError, ValueError: as for `ResultFiles`, or the video does not fit the result.
    """

    def __init__(
        self,
        path: str | Path,
        recording: str | Path | None = None,
        num_frames: int = NUM_DOUBTFUL_FRAMES,
    ) -> None:
        self.results = ResultFiles(path, recording)
        self.swaps: list[tuple[int, int, int]] = []
        tracks = self.results.tracks
        self._reader = (
            _open_video(tracks.source, tracks) if isinstance(tracks.source, str) else None
        )
        self.results.restore()
        self._num_frames, self._doubts = num_frames, find_doubts(tracks, num_frames)
        self._writes_at_once = True
        self._unwritten = ""  # why the tables lack a change that is saved
        self._frames: Iterator[Pixels] = iter(())
        self._next_frame = len(tracks.xy)  # the one that `_frames` yields next
        self._get_image = lru_cache(NUM_CACHED_IMAGES)(self._encode_image)
        super().__init__()

    def close(self) -> None:
        """Accept no further change, write what the results still lack, and release the video."""
        super().close()
        self._frames = iter(())
        self.results.write_corrected()

    def _answer(self, path: str, body: Any) -> Any:
        match path.split("/")[1:], body:
            case ["state"], None:
                return self._get_state()
            case ["image", "0", frame], None:
                return self._get_image(self._parse_frame(frame))[0]
            case ["points", "0", frame], None:
                return self._get_points(self._parse_frame(frame))
            case ["points", "0", frame], {"names": names, "instances": list(instances)}:
                if names != list(self.results.tracks.names):
                    raise ValueError("the result has other points by now. Reload the page.")
                t = self._parse_frame(frame)
                self._correct(t, instances, body.get("base"), body.get("revision"))
                return {
                    "instances": self._to_page(self._get_decided(t), t),
                    "empty": False,
                    "is_written": self._writes_at_once,
                    "unwritten": self._unwritten,
                }
            case ["swap"], [int(first), int(second), int(frame)]:
                self._swap((first, second, frame), [*self.swaps, (first, second, frame)])
                return self._get_state()
            case ["undo"], []:
                if not self.swaps:
                    raise ValueError("there is no swap to undo.")
                self._swap(self.swaps[-1], self.swaps[:-1])
                return self._get_state()
        raise LookupError(path)

    def _correct(self, t: int, instances: list[Any], base: Any, revision: int | None) -> None:
        """Save the points that an edit has changed since ``base``, and keep those of other tabs."""
        tracks = self.results.tracks
        if len(instances) != tracks.xy.shape[1]:
            raise ValueError(
                "the result has another number of individuals by now. Reload the page."
            )
        if revision not in (None, self._get_revision(t)):
            raise ValueError(
                "this frame was swapped or predicted again meanwhile. Correct it anew."
            )
        edited = from_page(instances, len(tracks.names))
        points = (edited + 1) / 2 * self._size(t) - 0.5
        if base is not None:
            before, decided = from_page(base, len(tracks.names)), self._get_decided(t)
            # An edit accepts the other predictions too, which must not undo another tab's work.
            offsets = np.linalg.norm(points - self._get_predicted(t)[..., :2], axis=-1)
            is_accepted = np.isnan(before[..., 0]) & (offsets < SAME_POINT_PX)
            is_kept = is_same(before, edited) | (is_accepted & ~np.isnan(decided[..., 0]))
            points[is_kept] = decided[is_kept]
        self.results.correct(t, points)
        if self._writes_at_once:
            self._write_tables()

    def _write_tables(self) -> None:
        """Put the saved corrections into the results, or note why that has failed."""
        start = time.process_time()
        try:
            self.results.write_corrected()
        except (OSError, ValueError) as error:
            self._unwritten = str(error)
        else:
            self._unwritten = ""
            self._writes_at_once = time.process_time() - start < MAX_WRITE_SECONDS

    def _swap(self, swap: tuple[int, int, int], swaps: list[tuple[int, int, int]]) -> None:
        before = self.results.tracks
        try:
            self.results.swap(*swap)
        except OSError as error:
            if self.results.tracks is before:
                raise
            self._unwritten = str(error)
        else:
            self._unwritten = ""
        finally:
            if self.results.tracks is not before:
                self.swaps = swaps
                self._doubts = find_doubts(self.results.tracks, self._num_frames)

    def _parse_frame(self, text: str) -> int:
        if not text.isdecimal() or int(text) >= len(self.results.tracks.xy):
            raise LookupError(text)
        return int(text)

    @property
    def corrected(self) -> list[int]:
        """The corrected frames."""
        frames = locate(self.results.corrections, self.results.tracks)
        return [t for t in frames if not np.isnan(self._get_decided(t)).all()]

    @property
    def unfinished(self) -> list[int]:
        """The corrected frames in which an individual that is in view has an undecided point."""
        tracks = self.results.tracks
        return [
            t
            for t in self.corrected
            if (
                np.isnan(self._get_decided(t)).any(axis=(1, 2))
                & np.isfinite(tracks.xy[t]).any(axis=(1, 2))
            ).any()
        ]

    def _get_state(self) -> dict[str, Any]:
        tracks, corrected = self.results.tracks, self.corrected
        doubtful = list(dict.fromkeys(doubt.frame for doubt in self._doubts))
        predicted, count = tracks.predicted_frames, tracks.xy.shape[1]
        frames = {
            "proposed": dict.fromkeys([*doubtful, *corrected]),
            "suspects": {*doubtful}.difference(corrected),
            "labelled": corrected,
            "unfinished": self.unfinished,
            "empty": (),
        }
        return {
            **{key: [(0, t) for t in listed] for key, listed in frames.items()},
            "file": str(self.results.table.absolute()),
            "names": list(tracks.names),
            "edges": tracks.edges,
            "clips": [{"name": self.results.name, "frames": len(tracks.xy)}],
            "whole_frames": True,
            "model": True,
            "matching": False,
            "unwritten": self._unwritten,
            "result": {
                "individuals": list(tracks.individuals or (f"#{n + 1}" for n in range(count))),
                "partners": _list_partners(tracks),
                "predicted": None if predicted is None else predicted.tolist(),
                "fps": tracks.fps or DEFAULT_FPS,
                "swaps": self.swaps,
            },
        }

    def _get_decided(self, t: int) -> Array:
        """Return the decided points (N, K, 2) of a frame, as in `page_points` but in pixels."""
        tracks = self.results.tracks
        decided = np.full(tracks.xy.shape[1:], np.nan)
        if (frame := self.results.corrections.get(frame_key(tracks, t))) is None:
            return decided
        for n, points in enumerate(decided):
            own = frame.poses.get(n, Pose({}, {})).decided
            for k, name in enumerate(tracks.names):
                points[k] = own.get(name, np.nan) or np.inf
        return decided

    def _get_predicted(self, t: int) -> Array:
        """Return x, y and score (N, K, 3) of the model's points, whatever has been corrected."""
        tracks = self.results.tracks
        frame = self.results.corrections.get(frame_key(tracks, t))
        points = np.dstack((tracks.xy[t], tracks.confidence[t]))
        for n, k in np.argwhere(~np.isnan(self._get_decided(t)[..., 0])):
            assert frame is not None
            points[n, k] = frame.poses[n].predicted.get(tracks.names[k], np.nan)
        return points

    def _get_revision(self, t: int) -> int:
        """Return a number that changes with a frame's predictions, but not with its corrections."""
        xy = self._get_predicted(t)[..., :2].astype(self.results.tracks.xy.dtype)
        return zlib.crc32(np.nan_to_num(xy).tobytes())

    def _get_points(self, t: int) -> dict[str, Any]:
        tracks, size = self.results.tracks, self._size(t)
        first = t if tracks.may_be_unrelated else max(t - TRAIL_FRAMES, 0)
        predicted = self._get_predicted(t)
        centres = np.ma.masked_invalid(tracks.xy[first : t + 1]).mean(axis=2).filled(np.nan)
        doubts = [doubt for doubt in self._doubts if doubt.frame == t]
        points = {
            "instances": self._get_decided(t),
            "suggested": predicted[..., :2],
            "trails": centres.swapaxes(0, 1),
        }
        return {
            **{key: self._to_page(xy, t) for key, xy in points.items()},
            "unsure": (predicted[..., 2] < UNSURE_SCORE).tolist(),
            "revision": self._get_revision(t),
            "size": size,
            "recorded": [[0, 0], [1, 1]],
            "landmarks": [],
            "empty": False,
            "name": tracks.frames[t],
            "doubted": doubts[0].individuals if doubts else [],
            "note": f"Check this frame: {'; '.join(d.reason for d in doubts)}." * bool(doubts),
        }

    def _to_page(self, pixels: Array, t: int) -> list[PagePoints]:
        return to_page(2 * (pixels.astype(float) + 0.5) / self._size(t) - 1)

    def _size(self, t: int) -> tuple[int, int]:
        return self._get_image(t)[1]

    def _encode_image(self, t: int) -> tuple[bytes, tuple[int, int]]:
        """Return a frame as a JPEG file, and its width and height."""
        tracks = self.results.tracks
        if self._reader is None:
            image = read_frame(tracks.source[t])
        else:
            skipped, self._next_frame = t - self._next_frame, len(tracks.xy)  # if decoding fails
            if not 0 <= skipped < MIN_SEEK_FRAMES:
                self._frames, skipped = self._reader.iter_part(range(t, len(tracks.xy))), 0
            if (frame := next(islice(self._frames, skipped, None), None)) is None:
                raise ValueError(f"'{tracks.source}' ends before frame {t}.")
            image, self._next_frame = expand_gray(frame), t + 1
        return encode_jpeg(image), (image.shape[1], image.shape[0])


def _list_partners(tracks: Tracks) -> list[list[int]]:
    """Return for each individual those with which it can be swapped: the others of its region."""
    individuals, regions = range(tracks.xy.shape[1]), tracks.regions
    homes = [regions.region_of(n) if regions else None for n in individuals]
    return [
        [m for m in individuals if tracks.tracked and m != n and homes[m] == homes[n]]
        for n in individuals
    ]


def _open_video(path: str, tracks: Tracks) -> VideoReader:
    """Check that a video has the size of the tracks' recording, and is not shorter."""
    reader = VideoReader(path, warn=False)
    (height, width), length = next(iter(reader)).shape[:2], reader.expected_length
    size = (width, height) if tracks.sizes is None else tuple(tracks.sizes[0])
    # The length is only an estimate unless all frames are decoded, which may take many minutes.
    if (width, height) != size or (
        length + MAX_WITHHELD_FRAMES < len(tracks.xy) and len(reader) < len(tracks.xy)
    ):
        raise ValueError(
            f"'{path}' has {length} frames of {width} x {height} pixels, but the result is of "
            f"{len(tracks.xy)} frames of {size[0]} x {size[1]}. Give its video with --video PATH."
        )
    return reader
