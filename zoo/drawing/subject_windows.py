"""The windows that the drawing commands place around the subject of a video or a picture."""

import threading
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import islice, pairwise

import cv2
import numpy as np

from components.data.media.recording import Recording
from components.data.media.resize import Crop, cut_window
from components.data.motion.analysis import analyze
from components.data.motion.moving_background import (
    DISTANCES,
    MovingBackground,
    View,
    widen_mask,
)
from components.data.motion.windows import box_centers, draw_mask, window_around
from registry.build import build
from registry.findings import with_origin
from registry.image_size import ImageSize
from registry.runtime.progress import write_line
from registry.subjects import LABEL_FREE_FINDER, SubjectTrack
from zoo.drawing.canvas import Canvas
from zoo.drawing.display_aspect import Image
from zoo.tracking.finders.subjects.find import (
    check_classes,
    find_subjects,
    finder_config,
    locate_subject,
    open_search,
)
from zoo.tracking.finders.subjects.keyframes import shrink
from zoo.tracking.inference.crops.cropping import Cropping

MAX_COPY_DIFFERENCE = 4.0  # grey levels, on average, by which saving a frame may change it


class SubjectWindows:
    """The square windows around the subject of a video, as ``prepare video`` places them.

    Where no subject is visible, the window stays where it was.

    Args:
        clip: the video.
        cropping: the finder with its settings.

    Raises:
        ValueError: the video has no subject, or several at a time.
    """

    def __init__(self, clip: Recording, cropping: Cropping) -> None:
        finder = cropping.choose_finder(clip) or finder_config(LABEL_FREE_FINDER)
        self._finder = build(dict(finder), "finder", "detectors")
        path = clip.path
        selection = cropping.select(clip)
        check_classes(self._finder, selection)
        self._labels = selection.labels or selection.learned_labels
        self._crop_scale = cropping.scale

        clip.drop_unreadable()
        self._read = read = partial(iter, clip)
        with open_search(clip, selection=selection, crop_scale=self._crop_scale) as recording:
            self._found = found = find_subjects(self._finder, recording)
            camera = analyze(recording).camera
        if not found.tracks:
            raise ValueError(
                f"no subject to follow was found in '{path}': {' '.join(found.notes)} If it "
                "fills the frames, give --no-crop."
            )
        tracks = sorted(found.tracks, key=lambda track: track.start)
        if any(a.frames.stop > b.start for a, b in pairwise(tracks)):
            raise ValueError(
                f"one subject can be followed, but several move at a time in '{path}'. Choose one "
                "with --subject X,Y."
            )
        for note in found.notes:
            write_line(with_origin(note, path, "finder_note", "info"))
        self._boxes = np.empty((recording.num_frames, 4))
        for track in tracks:
            assert track.crops is not None
            if track is tracks[0]:
                self._boxes[:] = track.crops[0]
            self._boxes[track.start :] = track.crops[-1]
            self._boxes[track.start : track.frames.stop] = track.crops
        self._shape = next(read()).shape
        self._backdrops = []
        if not (found.has_rough_masks or camera.takes_photographs):
            masked = (track for track in tracks if track.masks)
            self._backdrops = [Backdrops(read, track, camera.moves) for track in masked]

    def window(self, number: int) -> Crop:
        """Return the window (left, top, width, height) of a frame."""
        box = self._boxes[number]
        return window_around(box_centers(box).tolist(), box[2:].tolist())

    def cut(self, number: int, frame: Image, side: ImageSize) -> Image:
        """Return the window of a frame as (side, side, 3)."""
        return cut_window(frame, self.window(number), side)

    def canvas(self, number: int, frame: Image) -> Canvas:
        """Return a frame with its window, and with what other frames show behind its subject."""
        canvas = Canvas(frame, self.window(number), cv2.BORDER_REPLICATE)
        for backdrops in self._backdrops:
            if number in backdrops.track.frames:
                canvas.find_backdrop = partial(backdrops.remove_subject, number, frame)
        return canvas

    def _find_frame(self, picture: Image) -> int | None:
        """Return the number of the frame that a picture is a copy of, if that has a mask."""
        if not self._backdrops or picture.shape != self._shape:
            return None
        number, frame = min(enumerate(self._read()), key=lambda each: cv2.norm(each[1], picture))
        # only around the subject, since a static background is alike in any case
        ours, theirs = (Canvas(image, self.window(number)).region for image in (frame, picture))
        is_copy = cv2.absdiff(ours, theirs).mean() <= MAX_COPY_DIFFERENCE
        is_tracked = any(number in each.track.frames for each in self._backdrops)
        return number if is_copy and is_tracked else None

    def find(self, picture: Image) -> Canvas:
        """Return a picture, with the window around its subject.

        Raises:
            ValueError: the finder sees no subject in it.
        """
        if (number := self._find_frame(picture)) is not None:
            return self.canvas(number, picture)
        window = self.window(0)
        if picture.shape == self._shape and not np.ptp(self._boxes, axis=0).any():
            return Canvas(picture, window, cv2.BORDER_REPLICATE)
        box = locate_subject(self._finder, self._found, picture, self._labels)
        is_same_scene = self._found.locate is not None
        if box is None or (is_same_scene and picture.shape != self._shape):
            what = "only in a picture of the video's own scene and size"
            raise ValueError(
                f"the subject is found {what if is_same_scene else 'nowhere in the picture'}. "
                "Say where it is with --box LEFT TOP WIDTH HEIGHT: a square somewhat wider than it "
                "is long."
            )
        size = window[2:] if is_same_scene else (self._crop_scale * max(box[2:]),) * 2
        return Canvas(picture, window_around(box_centers(box).tolist(), size), cv2.BORDER_REPLICATE)

    def destination(self, number: int, canvas: Canvas, initial: int | None) -> Sequence[float]:
        """Return where the centre of a canvas's window goes in a frame, (x, y) in its pixels.

        Args:
            number: the frame.
            canvas: of the source.
            initial: the frame in which the subject is where the source has it; it then travels
                as far as the video's, in its own lengths. None: to the same part of the picture.
        """
        centre = box_centers(self.window(number))
        if initial is None:
            return list(centre * canvas.picture.shape[1::-1] / self._shape[1::-1])
        start = self.window(initial)
        return list(
            box_centers(canvas.window) + (centre - box_centers(start)) * canvas.window[2] / start[2]
        )


class Backdrops:
    """Removes a subject from the frames of its track, with what their neighbours show.

    Args:
        read: returns a new iterator over all frames of the video.
        track: with masks.
        camera_moves: whether the frames have to be aligned.
    """

    def __init__(
        self, read: Callable[[], Iterable[Image]], track: SubjectTrack, camera_moves: bool
    ) -> None:
        self._read = read
        self.track = track
        self._views: dict[int, View] = {}
        self._lock = threading.Lock()  # a page answers each request in a thread of its own
        step = None if camera_moves else lambda _: np.eye(3)
        self._background = MovingBackground(self._views.__getitem__, len(track.frames), step)

    def remove_subject(self, number: int, frame: Image) -> Image | None:
        """Return this frame (H, W, 3) of the video without its subject; None if it has no mask."""
        t = number - self.track.start
        if self.track.masks[t] is None:
            return None
        near = slice(max(t - DISTANCES[-1], 0), t + DISTANCES[-1] + 1)
        size = frame.shape[1::-1]
        with self._lock:
            self._load(range(len(self.track.frames))[near])
            filled = cv2.resize(self._background.fill(t), size, interpolation=cv2.INTER_CUBIC)
            hole = cv2.resize(self._views[t].hole.astype(np.float32), size)
        return np.asarray(cv2.blendLinear(filled, frame, hole, 1 - hole))

    def _load(self, wanted: range) -> None:
        """Hold these frames of the track, and no others."""
        for t in self._views.keys() - wanted:
            del self._views[t]
        if len(self._views) == len(wanted):
            return
        for t, frame in zip(wanted, islice(self._read(), self.track.start + wanted.start, None)):
            if t in self._views:
                continue
            image = shrink(frame)
            hole = np.ones(image.shape[:2], bool)
            if (mask := self.track.masks[t]) is not None:
                hole = widen_mask(draw_mask(mask, (0, 0, *frame.shape[1::-1]), hole.shape[::-1]))
            self._views[t] = View(image, hole)
