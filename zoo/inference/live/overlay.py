"""Draw and encode the overlay of a video in a thread, while its landmarks are being found."""

from __future__ import annotations

import contextlib
import hashlib
from collections import deque
from collections.abc import Generator, Iterator
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from pathlib import Path
from queue import Full, Queue

import numpy as np

from components.data.media.grayscale import expand_gray
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from zoo.inference.frame_sources import VideoSource
from zoo.inference.overlays import (
    TRAIL_FRAMES,
    Array,
    Image,
    draw_poses,
    playback_fps,
    reference_size,
)
from zoo.inference.predictor import Predictor
from zoo.inference.temporal_decoding import PeakChooser
from zoo.inference.tracks import Tracks

MAX_KEPT_PIXELS = 800 * 600  # about 130 frames wait for their points; larger ones are read again
MAX_QUEUED_FRAMES = 32
POLL_INTERVAL_S = 0.1  # at which a full queue is checked for a writer that has failed
MAX_RATE_ERROR = 0.02  # of the stated rate, as after a few dropped frames; no viewer notices it


class LiveOverlay:
    """The overlay of a video of a single individual, drawn as its points become final.

    It takes the frames that are decoded for the model. If these are downscaled, or too large to
    keep, the thread decodes the video itself. The file appears only in :meth:`finish`.

    Args:
        path: of the overlay.
        source: the video, before its pass.
        predictor: whose ``run`` is given :meth:`add_peaks`.
    """

    def __init__(self, path: Path, source: VideoSource, predictor: Predictor) -> None:
        self._path, self._source, self._min_score = path, source, predictor.min_score
        self._keypoints = predictor.model.keypoints
        self._fps = playback_fps(source.reader, source.reader.native_fps or predictor.fps)
        self._chooser, self._digest = PeakChooser(), hashlib.sha256()
        self._no_peaks = np.empty((0, self._keypoints["count"], predictor.num_peaks, 3), np.float32)
        self._marker_size = 0
        self._frames = deque[Image]()
        # a frame, if it was kept; its points (1, K, 2); the size of their markers
        self._queue = Queue[tuple[Image | None, Array, int] | None](MAX_QUEUED_FRAMES)
        self._pool = ThreadPoolExecutor(1, "overlay")
        self._writing: Future[None] | None = None
        self._is_cancelled = False
        if source.size[0] * source.size[1] <= MAX_KEPT_PIXELS:
            source.on_frame = self._frames.append

    def add_peaks(self, peaks: Array) -> None:
        """Take the peaks (B, K, P, 3) of the next frames; wait if drawing has fallen behind.

        Raises:
            OSError: the overlay cannot be written.
        """
        self._add_points(self._chooser.add(peaks))

    def finish(self, tracks: Tracks) -> bool:
        """Write the file if it shows these tracks at their frame rate; return whether it does.

        It does not if the video states another rate than its frames have.

        Raises:
            OSError: the overlay cannot be written.
        """
        self._add_points(self._chooser.add(self._no_peaks, is_last=True))
        fps = playback_fps(self._source.reader, tracks.fps)
        is_in_time = abs(self._fps / fps - 1) <= MAX_RATE_ERROR
        is_same = self._digest.digest() == hashlib.sha256(_to_bytes(tracks.xy)).digest()
        if self._writing is None or not (is_same and is_in_time):
            return False
        self._put(None)
        self._writing.result()
        return True

    def close(self) -> None:
        """End the thread; unless :meth:`finish` has written the file, nothing is left behind."""
        self._source.on_frame, self._is_cancelled = None, True
        with contextlib.suppress(Full):  # then the thread is not waiting
            self._queue.put_nowait(None)
        self._pool.shutdown()

    def _add_points(self, points: Array) -> None:
        xy = np.where(points[..., 2:] < self._min_score, np.nan, points[..., :2])[:, None]
        self._digest.update(_to_bytes(xy))
        if len(xy) and not self._marker_size:
            self._marker_size = reference_size(xy)
        for pose in xy:
            self._put((self._frames.popleft() if self._frames else None, pose, self._marker_size))

    def _put(self, item: tuple[Image | None, Array, int] | None) -> None:
        if self._writing is None:
            self._writing = self._pool.submit(
                write_video,
                self._path,
                self._iter_overlays(),
                self._fps,
                pixel_aspect_ratio=self._source.reader.pixel_aspect_ratio,
            )
        while not self._writing.done():
            with contextlib.suppress(Full):
                return self._queue.put(item, timeout=POLL_INTERVAL_S)
        self._writing.result()  # it ends early only with an error

    def _iter_overlays(self) -> Iterator[Image]:
        names, edges = self._keypoints["names"], self._keypoints["edges"]
        history = deque[Array](maxlen=TRAIL_FRAMES + 1)
        with contextlib.closing(self._decode_again()) as decoded:
            while (item := self._queue.get()) is not None and not self._is_cancelled:
                image, pose, size = item
                history.append(pose)
                image = next(decoded) if image is None else expand_gray(image)
                yield draw_poses(image, np.stack(history), names, edges, size)
        if self._is_cancelled:
            raise CancelledError  # so that the writer discards its file

    def _decode_again(self) -> Generator[Image, None, None]:
        reader = VideoReader(self._source.path, warn=False)
        reader.skip_color_if_gray()
        yield from reader
        raise OSError(f"'{reader.path}' has changed while it was read. Run the command again.")


def _to_bytes(xy: Array) -> bytes:
    return np.nan_to_num(xy, nan=np.inf).astype(np.float32).tobytes()  # NaN has many encodings
