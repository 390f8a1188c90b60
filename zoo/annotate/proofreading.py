"""The server side of the page on which two individuals are swapped from a frame onwards."""

from __future__ import annotations

import math
from collections.abc import Iterator
from functools import lru_cache
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.images import Frame, read_frame
from components.data.media.video import (
    DEFAULT_FPS,
    MAX_WITHHELD_FRAMES,
    MIN_SEEK_FRAMES,
    VideoReader,
)
from registry.runtime.progress import track_progress
from zoo.annotate.serving import SerialSession, encode_jpeg
from zoo.results.drawing import TRAIL_FRAMES
from zoo.results.result_files import ResultFiles
from zoo.results.tracks import Tracks

PAGE = Path(__file__).with_suffix(".html")
NUM_CACHED_IMAGES = 64  # a moment is stepped through back and forth


class ProofreadingSession(SerialSession):
    """Shows the frames of a result, and saves swaps to all of its files.

    The video is decoded once at the start, since only then is seeking in it exact. Arguments and
    errors are those of `ResultFiles`; it is also a ValueError if the video does not fit the result.

    Attributes:
        results: the files, and their tracks.
        swaps: two individuals and the first frame, all from 0, of each swap that was not undone.
    """

    def __init__(self, table: str | Path, recording: str | Path | None = None) -> None:
        self.results = ResultFiles(table, recording)
        self.swaps: list[tuple[int, int, int]] = []
        tracks = self.results.tracks
        self._reader = (
            _open_video(tracks.source, tracks) if isinstance(tracks.source, str) else None
        )
        self.results.restore()
        self._frames: Iterator[Frame] = iter(())
        self._next_frame = len(tracks.xy)  # the one that `_frames` yields next
        self._get_image = lru_cache(NUM_CACHED_IMAGES)(self._encode_image)
        super().__init__()

    def close(self) -> None:
        """Accept no further swap, and release the video."""
        super().close()
        self._frames = iter(())

    def _answer(self, path: str, body: Any) -> Any:
        match path.split("/")[1:], body:
            case ["state"], None:
                return self._get_state()
            case ["image", frame], None:
                return self._get_image(self._parse_frame(frame))
            case ["points", frame], None:
                return self._get_points(self._parse_frame(frame))
            case ["swap"], [int(first), int(second), int(frame)]:
                self._save((first, second, frame), [*self.swaps, (first, second, frame)])
                return self._get_state()
            case ["undo"], []:
                if not self.swaps:
                    raise ValueError("there is no swap to undo.")
                self._save(self.swaps[-1], self.swaps[:-1])
                return self._get_state()
        raise LookupError(path)

    def _save(self, swap: tuple[int, int, int], swaps: list[tuple[int, int, int]]) -> None:
        tracks = self.results.tracks.swapped(*swap)
        try:
            self.results.save(tracks)
        except OSError as error:
            if self.results.tracks is not tracks:
                raise
            self.swaps = swaps
            raise OSError(
                f"{error} The change is kept, but some files lack it until the next swap or the "
                "next start of annotate."
            ) from error
        self.swaps = swaps

    def _parse_frame(self, text: str) -> int:
        if not text.isdecimal() or int(text) >= len(self.results.tracks.xy):
            raise LookupError(text)
        return int(text)

    def _get_state(self) -> dict[str, Any]:
        tracks = self.results.tracks
        predicted = tracks.predicted_frames
        return {
            "name": self.results.table.name,
            "frames": len(tracks.xy),
            "individuals": tracks.xy.shape[1],
            "names": list(tracks.individuals),
            "predicted": None if predicted is None else predicted.tolist(),
            "edges": tracks.edges,
            "fps": tracks.fps or DEFAULT_FPS,
            "doubtful": [[m.frame, m.individuals, m.reason] for m in tracks.doubtful],
            "swaps": self.swaps,
            "unmanaged": [path.name for path in self.results.list_unmanaged()],
        }

    def _get_points(self, t: int) -> dict[str, Any]:
        """Return each individual's points and its recent centres, in pixels; None if missing."""
        tracks = self.results.tracks
        recent = np.ma.masked_invalid(tracks.xy[max(t - TRAIL_FRAMES, 0) : t + 1])

        def to_json(points: Any) -> list[list[Any]]:
            rows = points.filled(np.nan).tolist()
            return [[p if math.isfinite(sum(p)) else None for p in row] for row in rows]

        return {
            "name": tracks.frames[t],
            "time": None if tracks.times is None else float(tracks.times[t]),
            "points": to_json(recent[-1]),
            "trails": to_json(recent.mean(axis=2).swapaxes(0, 1)),
        }

    def _encode_image(self, t: int) -> bytes:
        tracks = self.results.tracks
        if self._reader is None:
            image = read_frame(tracks.source[t])
        else:
            skipped, self._next_frame = t - self._next_frame, len(tracks.xy)  # if decoding fails
            if not 0 <= skipped < MIN_SEEK_FRAMES:
                self._frames, skipped = self._reader.pick(range(t, len(tracks.xy))), 0
            image = next(islice(self._frames, skipped, None))
            self._next_frame = t + 1
        return encode_jpeg(image)


def _open_video(path: str, tracks: Tracks) -> VideoReader:
    """Decode a video once, and check that it has the length and size of the tracks' recording."""
    reader = VideoReader(path)
    for image in track_progress(reader, len(tracks.xy), f"indexing {path}"):
        height, width = image.shape[:2]
    size = (width, height) if tracks.sizes is None else tuple(tracks.sizes[0])
    # How many of its last frames a damaged video yields depends on the decoder.
    max_surplus = MAX_WITHHELD_FRAMES if reader.missing else 0
    if tracks.predicted_frames is not None:  # the tracks of a part end with it
        max_surplus = len(reader)
    if not 0 <= len(reader) - len(tracks.xy) <= max_surplus or (width, height) != size:
        raise ValueError(
            f"'{path}' has {len(reader)} frames of {width} x {height} pixels, but the result is of "
            f"{len(tracks.xy)} frames of {size[0]} x {size[1]}. Give its video with --video PATH."
        )
    return reader
