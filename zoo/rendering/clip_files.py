"""Open the clips that the drawing commands read, and write those that they draw."""

from collections.abc import Iterable, Iterator
from itertools import chain, islice
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from components.data.media.recording import Recording
from components.data.media.transparency import Colour, warn_of_video_alpha
from components.data.media.video_writer import write_gif, write_video
from registry.framing import WHITE
from registry.io.folders import claim_file
from zoo.rendering.display_aspect import Image, resize

QUANTIZER = 17  # of H.264; the encoder's own choice would blur teeth and eyelids
SMALL_PIXELS, SMALL_QUANTIZER = 320 * 240, 10  # players enlarge such a video, with its artefacts
SILENT_SUFFIXES = (".gif", ".tif", ".tiff")


def open_clip(path: Path, background: Colour | None = WHITE) -> Recording:
    """Open a video, an image or a folder as a viewer shows it, with a colour behind it."""
    clip = Recording(path, background=background, as_displayed=True)
    if clip.reader is not None:
        warn_of_video_alpha(path, background)
    return clip


def iter_same_size(clip: Recording) -> Iterator[Image]:
    """Yield the readable frames at the size of the first, since those of a folder may differ."""
    size = None
    for frame in clip.iter_readable():
        size = size or (frame.shape[1], frame.shape[0])
        yield frame if frame.shape[1::-1] == size else resize(frame, size)


def find_uneven_times(clip: Recording) -> NDArray[np.float64] | None:
    """Return the seconds at which a clip shows its frames; None if they follow its frame rate."""
    times = clip.timestamps()
    if times is None or np.abs(times * clip.fps - np.arange(len(times))).max() < 0.5:
        return None
    return times


def write_alike(clip: Recording, out: Path, frames: Iterable[Image], source: Path) -> None:
    """Write a frame for each of a clip's, with its timing and, in an .mp4, its sound."""
    has_sound = clip.reader is not None and clip.path.suffix.lower() not in SILENT_SUFFIXES
    sound = clip.path if has_sound else None
    write_clip(out, frames, clip.fps, sound, find_uneven_times(clip), inputs=[source, clip.path])


def write_clip(
    out: Path,
    frames: Iterable[Image],
    fps: float,
    sound: Path | None = None,
    times: NDArray[np.float64] | None = None,
    *,
    inputs: Iterable[Path],
) -> None:
    """Write a model's frames as a GIF, which has no sound, or as a video; see ``write_video``."""
    with claim_file(out, inputs=inputs):
        if out.suffix.lower() == ".gif":
            write_gif(out, frames, fps, times=times, synthetic=True)
        else:
            frames = iter(frames)
            first = list(islice(frames, 1))
            is_small = bool(first) and first[0][..., 0].size <= SMALL_PIXELS
            quantizer, frames = SMALL_QUANTIZER if is_small else QUANTIZER, chain(first, frames)
            write_video(out, frames, fps, sound, times=times, quantizer=quantizer, synthetic=True)
