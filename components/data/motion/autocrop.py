"""Follow what moves through a recording, with a square that shows it; sizes are as in `moving`."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray
from scipy.ndimage import gaussian_filter1d
from scipy.optimize import linear_sum_assignment

from components.data.media.resize import ROOM
from components.data.motion.background import inpaint_foreground
from components.data.motion.foreground import (
    LARGE,
    STILL,
    Blob,
    box_distance,
    camera_compensated_blobs,
    camera_motion,
    changed_fraction,
    downscale,
    estimate_background,
    find_blobs,
    group_blobs,
    sample_frames,
)

Array = NDArray[Any]

CHANGED = 0.2  # of the pixels: with a still camera, fewer differ from the empty scene
TINY = 30  # pixels of the original
# small pixels around what moves, at least: tails, legs and antennae are thinner than one, so that
# of a small animal only the body is seen
THIN = 5
# of the usual length of the largest piece: shirt and trousers of a person are no farther apart
NEAR = 0.3
STEADY = 5.0  # lengths per second that a thing goes at most in 9 of 10 frames if it is in pieces
# its lengths per second, in 3 % of the frames: people, mice and flies stay below 3; in nine talking
# heads, from the mouth to the eyes and back, it is 10 and more
JUMPS = 6.0


@dataclass
class Track:
    """One thing from the first to the last frame in which it was seen.

    Attributes:
        start: number of the first frame.
        blobs: one per frame; None where it was not seen for a moment.
        met: it ended because it met another thing.
    """

    start: int
    blobs: list[Blob | None]
    met: bool = False

    @property
    def last(self) -> Blob:
        """Its latest sighting."""
        return next(blob for blob in reversed(self.blobs) if blob)


def has_several_subjects(
    pieces: Sequence[Sequence[Blob]], patience: int, steady: float = math.inf
) -> bool:
    """Return whether several things move, rather than one that is seen in pieces.

    Things stay for a while, and travel farther than they are long; pieces flicker in one place.

    Args:
        pieces: blobs of each frame.
        patience: frames for which a thing may be out of sight.
        steady: things travel at most as many of their lengths per frame, in 9 of 10 frames.
    """
    length, area = typical_size(pieces)
    large = [[blob for blob in found if blob.area >= LARGE * area] for found in pieces if found]
    apart = np.mean(
        [any(box_distance(found[0], other) > length for other in found) for found in large]
    )
    counts = np.bincount([len(found) for found in large], minlength=3)
    if apart < 0.3 and np.max(counts[2:]) < 0.6 * len(large):
        return False
    tracks = [t for t in link_tracks(pieces, True, patience) if len(t.blobs) > patience]
    staying = sum(len(track.blobs) for track in tracks)
    travelling = 0
    for track, beside in zip(tracks, _beside_another(tracks, NEAR * length)):
        path = np.array([(b.x, b.y, max(b.width, b.height)) for b in track.blobs if b])
        own = np.median(path[:, 2])
        steps = np.hypot(*np.diff(path[:, :2], axis=0).T)
        far = np.ptp(path[:, :2], axis=0).max() > own
        if far and np.percentile(steps, 90) < steady * own and not beside:
            travelling += len(track.blobs)
    return staying > 0.8 * sum(map(len, large)) and travelling > 0.5 * staying


def _beside_another(tracks: Sequence[Track], reach: float) -> list[bool]:
    """Return which tracks stay beside another one on their way, as trousers below a shirt.

    Args:
        tracks: by their first frame.
        reach: pixels between two that are side by side.
    """
    unseen = (np.nan,) * len(Blob._fields)
    paths = [np.array([blob or unseen for blob in track.blobs], float) for track in tracks]
    found = [False] * len(tracks)
    for i, first in enumerate(tracks):
        end = first.start + len(first.blobs)
        for j in range(i + 1, len(tracks)):
            start = tracks[j].start
            if start >= end:
                break
            a, b = paths[i][start - first.start :], paths[j][: end - start]
            a = a[: len(b)]
            both = ~np.isnan(a[:, 0] + b[:, 0])
            a, b = a[both], b[both]
            if not len(a):
                continue
            corners = a[:, :2] - b[:, :2]
            between = np.maximum(corners - b[:, 2:4], -corners - a[:, 2:4]).clip(0)
            near = np.median(np.hypot(*between.T)) <= reach
            middles = a[:, 4:6], a[:, 4:6] - b[:, 4:6]
            way, change = (np.ptp(each, axis=0).max() for each in middles)
            if near and change < way / 2:
                for k in (i, j):
                    found[k] |= 2 * len(a) > len(paths[k])
    return found


def typical_size(pieces: Sequence[Sequence[Blob]]) -> tuple[float, float]:
    """Return the usual length and number of pixels of the largest piece of a frame."""
    largest = [found[0] for found in pieces if found]
    length = np.median([max(blob.width, blob.height) for blob in largest])
    return float(length), float(np.median([blob.area for blob in largest]))


def link_tracks(pieces: Sequence[Sequence[Blob]], several: bool, patience: int) -> list[Track]:
    """Follow what moves from frame to frame.

    Args:
        pieces: blobs of each frame.
        several: follow each large piece; otherwise, the largest group of pieces.
        patience: frames for which a thing may be out of sight.
    """
    length, area = typical_size(pieces)
    open_tracks: list[Track] = []
    done: list[Track] = []
    for t, found in enumerate(pieces):
        if several:
            things = [b for b in found if b.area >= LARGE * area]
        else:
            things = [b for b in group_blobs(found, length)[:1] if b.area >= LARGE * area]
        pairs = {}
        if open_tracks and things:
            apart = np.array(
                [[np.hypot(k.last.x - b.x, k.last.y - b.y) for b in things] for k in open_tracks]
            )
            for row, column in zip(*linear_sum_assignment(np.minimum(apart, 1e3))):
                if apart[row, column] < max(length, 10) or not several:
                    pairs[row] = column
        taken = {column: row for row, column in pairs.items()}
        for row, track in enumerate(open_tracks):
            if row in pairs:
                track.blobs.append(things[pairs[row]])
                continue
            # another thing stands where it was: they have met
            for column, blob in enumerate(things):
                grown = blob.area > 1.4 * track.last.area
                if box_distance(track.last, blob) == 0 and column in taken and several and grown:
                    track.met = open_tracks[taken[column]].met = True
            track.blobs.append(None)
        met = [track for track in open_tracks if track.met]
        lost = [k for k in open_tracks if not any(k.blobs[-patience:]) and not k.met]
        done += met + lost
        open_tracks = [track for track in open_tracks if track not in met + lost]
        open_tracks += [
            Track(t, [blob])
            for column, blob in enumerate(things)
            if column not in taken and not (several and blob.area > 1.6 * area)
        ]
    for track in done + open_tracks:
        while track.blobs[-1] is None:
            track.blobs.pop()
    return sorted(done + open_tracks, key=lambda track: track.start)


def track_boxes(track: Track, size: tuple[int, int], fps: float, room: float, alone: bool) -> Array:
    """Return the square that shows a track, (T, 4) left, top, width, height, in small pixels.

    It stands still if that keeps what moves near its middle. Otherwise it follows on a smooth path,
    with the same side throughout; it may extend beyond the picture.

    Args:
        track: of T frames.
        size: (width, height) of the small frames.
        fps: frames per second.
        room: side of the square, in lengths of what moves; a small thing gets a little more.
        alone: nothing else moves; then, a small thing that stays is taken for a part of something.
    """
    seen = [t for t, blob in enumerate(track.blobs) if blob]
    blobs = np.array([track.blobs[t] for t in seen], float)
    length = _length(track)
    low, high = blobs[:, :2].min(axis=0), (blobs[:, :2] + blobs[:, 2:4]).max(axis=0)
    reach = float((high - low).max())
    count = len(track.blobs)
    middle = np.broadcast_to((low + high) / 2, (count, 2))
    side = max(room * length, length + 2 * THIN)
    middles = blobs[:, 4:6]  # of the pixels: a tail draws the box away
    path = np.stack([np.interp(np.arange(count), seen, middle) for middle in middles.T], axis=1)
    usual, long = np.percentile(np.hypot(*np.diff(path, axis=0, prepend=path[:1]).T), (50, 97))
    # single frames of a recording are far apart: then, the usual step is long, too, or what jumps
    # is always as large, unlike a mouth and a head
    least, most = np.percentile(blobs[:, 2:4].max(axis=1), (10, 90))
    jumps = reach < 4 * length and long * fps > JUMPS * length
    jumps = jumps and long > 4 * usual and most > 2 * least
    if alone and (jumps or (length < min(size) / 3 and np.ptp(middles, axis=0).max() < 2 * length)):
        # a waving hand, a talking face of which now the mouth and now the eyes move: show whose
        return _inside(middle, max(side, 1.1 * reach, min(size) * 2 / 3), size, 1.0)
    if reach < 1.7 * length:
        return _inside(middle, max(side, 1.1 * reach), size)
    smooth = gaussian_filter1d(path, max(0.3 * fps, 0.5), axis=0, mode="nearest")
    return _inside(path + np.clip(smooth - path, -side / 16, side / 16), side, size)


def _length(track: Track) -> float:
    """Return the usual length of what moves, in small pixels."""
    return float(np.percentile([max(b.width, b.height) for b in track.blobs if b], 75))


def _inside(middles: Array, side: float, size: tuple[int, int], most: float = 1 / 16) -> Array:
    """Return squares around points, pushed into the picture by at most this part of their side."""
    side = min(side, float(max(size)))
    far = np.maximum(np.array(size) - side / 2, side / 2)
    push = np.clip(middles, side / 2, far) - middles
    corners = middles + np.clip(push, -side * most, side * most) - side / 2
    return np.hstack((corners, np.full((len(middles), 2), side)))


class Crop(NamedTuple):
    """Where to look: squares (T, 4) in original pixels for the frames from `start` on.

    If there are several things, `things` are what each frame shows, in small pixels.
    """

    start: int
    boxes: Array
    blobs: list[Blob | None] | None = None


class AutocropResult(NamedTuple):
    """What moves in a recording.

    Attributes:
        crops: one for each thing and as long as it is seen; None: take the whole picture.
        notes: what the user should know, in plain words.
        frames: number of frames.
        scene: the empty scene (h, w, 3), a small picture of all that the camera sees; None if it
            moves.
        threshold: above which a pixel differs from it.
    """

    crops: list[Crop] | None
    notes: list[str]
    frames: int
    scene: Array | None = None
    threshold: float = 0.0


def autocrop(
    read: Callable[[], Iterable[Array]], fps: float, room: float = ROOM, shortest: int = 16
) -> AutocropResult:
    """Find what moves in a recording, and the squares that follow it.

    Args:
        read: returns the frames (H, W, 3) uint8 RGB anew at every call; it is called twice.
        fps: frames per second.
        room: side of the squares, in lengths of what moves.
        shortest: leave out what is seen for fewer frames.
    """
    samples, total = sample_frames(read())
    if not total:
        return AutocropResult(None, [], 0)
    scene, threshold = estimate_background(samples)
    shift = camera_motion(samples) if changed_fraction(samples, scene) > CHANGED else 0.0
    still, notes = shift <= STILL, []
    if not still:
        notes.append(
            f"the camera moves, by {100 * shift:.0f} % of the picture's width. What moves beside "
            "it is harder to find, and methods that learn a background expect a still camera."
        )
    scale = 1.0

    def shrunk() -> Iterator[Array]:
        nonlocal scale
        for frame in read():
            scale = frame.shape[1] / scene.shape[1]
            yield downscale(frame)

    if still:
        pieces = [find_blobs(frame, scene, threshold) for frame in shrunk()]
    else:
        pieces = list(camera_compensated_blobs(shrunk(), fps))
    if not any(pieces):
        notes.append("nothing moves in it, so the whole picture is used.")
        return AutocropResult(None, notes, total)
    size = scene.shape[1], scene.shape[0]
    patience = max(round(0.5 * fps), 2)
    several = still and has_several_subjects(pieces, patience)
    if still and not several:  # each may be in pieces
        reach = NEAR * typical_size(pieces)[0]
        whole = [group_blobs(found, reach) for found in pieces]
        if several := has_several_subjects(whole, patience, STEADY / fps):
            pieces = whole
    found = link_tracks(pieces, several, patience)
    tracks = [track for track in found if len(track.blobs) >= min(shortest, total)]
    if not tracks:
        notes.append(f"nothing is seen for {shortest} frames, so the whole picture is used.")
        return AutocropResult(None, notes, total)
    crops = [
        Crop(k.start, track_boxes(k, size, fps, room, not several), k.blobs if several else None)
        for k in tracks
    ]
    if several:
        usual = round(sum(len(track.blobs) for track in tracks) / total)
        met = sum(track.met for track in tracks)
        notes.append(
            f"about {max(usual, 2)} things move at a time. Each is a clip of its own as long as it "
            f"stays apart from the others: {len(tracks)} clips, {met} of which end where two meet."
        )
    elif (lost := 1 - sum(len(track.blobs) for track in tracks) / total) > 0.02:
        notes.append(f"nothing is seen in {100 * lost:.0f} % of the frames; they are left out.")
    length = scale * float(np.median([_length(track) for track in tracks]))
    if length < TINY:
        notes.append(
            f"what moves is only {length:.0f} pixels long: limbs cannot be told apart. Record from "
            "closer, or with more pixels."
        )
    if not several and min(crop.boxes[0, 2] for crop in crops) > 0.9 * max(size):
        notes.append("what moves fills the picture, so the whole of it is used.")
        return AutocropResult(
            None, notes, total, inpaint_foreground(scene, samples) if still else None
        )
    if not several and not any(np.ptp(crop.boxes, axis=0).any() for crop in crops):
        scene = inpaint_foreground(scene, samples)
        notes.append(
            "it moves on the spot, so the crop stands still. To see more around it: --set room=3."
        )
    scaled = [crop._replace(boxes=crop.boxes * scale) for crop in crops]
    return AutocropResult(scaled, notes, total, scene if still else None, threshold)
