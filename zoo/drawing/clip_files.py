"""Open the clips that the drawing commands read, and write those that they draw."""

from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from itertools import chain, islice
from pathlib import Path
from typing import Any

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.media.image_stack import ImageStack, is_path
from components.data.media.recording import IN_MEMORY, Recording
from components.data.media.transparency import Colour, put_on_white, warn_of_video_alpha
from components.data.media.video_writer import TRANSPARENT_SUFFIXES, write_gif, write_video
from registry.findings import Finding, warn
from registry.framing import WHITE
from registry.io.folders import CLIP, FileKind, check_output, claim_file
from registry.type_aliases import PathLike
from zoo.drawing.display_aspect import Image, resize

QUANTIZER = 17  # of H.264; the encoder's own choice would blur teeth and eyelids
SMALL_PIXELS, SMALL_QUANTIZER = 320 * 240, 10  # players enlarge such a video, with its artefacts
ANIMATION = FileKind(CLIP.name, (*CLIP.suffixes, *TRANSPARENT_SUFFIXES), CLIP.mark)
OPAQUE_FORMAT = "'{path}' cannot be transparent, so it is put on white. A .webm or .mov can."
SILENT_SUFFIXES = (".gif", ".tif", ".tiff")


def open_clip(source: Any, background: Colour | None = WHITE, name: str = IN_MEMORY) -> Recording:
    """Open what ``zoo.predict`` takes as a viewer shows it, with a colour behind it.

    Messages call images in memory by ``name``.
    """
    if not is_path(source):
        return Recording(Path(name), ImageStack(source), background=background, as_displayed=True)
    clip = Recording(Path(source), background=background, as_displayed=True)
    if clip.reader is not None:
        warn_of_video_alpha(clip.path, background)
    return clip


def list_paths(*sources: Any) -> list[Path]:
    """Return the files and folders that some inputs name, which a result must not replace."""
    items = (each if isinstance(each, (list, tuple)) else [each] for each in sources)
    return [Path(item) for item in chain.from_iterable(items) if is_path(item)]


def check_paths(out: PathLike | None, inputs: Sequence[Path], kind: FileKind = CLIP) -> None:
    """Check the paths before the model is loaded; an input is never overwritten."""
    if out is not None:
        check_output(Path(out), kind, inputs)
    for path in inputs:
        if not path.exists():
            raise FileNotFoundError(f"there is no input '{path}'. Give an image and a video.")


def iter_same_size(clip: Recording) -> Iterator[Image]:
    """Yield the readable frames at the size of the first, since those of a folder may differ."""
    size = None
    for frame in clip.iter_readable():
        size = size or (frame.shape[1], frame.shape[0])
        yield frame if frame.shape[1::-1] == size else resize(frame, size)


def read_opacity(clip: Recording, t: int, on_white: Image) -> Image | None:
    """Return the opacity (H, W) uint8 of a frame that was read on white; None if it is opaque."""
    if clip.reader is not None:  # a video is read with the colours that it stores
        return None
    # What shows through tells it, whichever way the image was given.
    on_black = copy(clip)
    on_black.background = (0, 0, 0)
    through = np.asarray(cv2.subtract(on_white, on_black.read(t)), np.uint8)[..., 1]
    return ~through if through.any() else None


def find_uneven_times(clip: Recording) -> NDArray[np.float64] | None:
    """Return the seconds at which a clip shows its frames; None if they follow its frame rate."""
    times = clip.timestamps()
    if times is None or np.abs(times * clip.fps - np.arange(len(times))).max() < 0.5:
        return None
    return times


def find_sound(clip: Recording) -> Path | None:
    """Return the file whose sound a result of a clip keeps, if it may have any."""
    has_sound = clip.reader is not None and clip.path.suffix.lower() not in SILENT_SUFFIXES
    return clip.path if has_sound else None


def keeps_transparency(out: Path) -> bool:
    """Return whether the format of a clip can be transparent."""
    return out.suffix.lower() in TRANSPARENT_SUFFIXES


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
        frames = iter(frames)
        first = list(islice(frames, 1))
        frames = chain(first, frames)
        if keeps_transparency(out):
            frames = map(_with_opacity, frames)
            write_video(out, frames, fps, sound, times=times, synthetic=True, transparent=True)
            return
        if first and first[0].shape[2] == 4:
            warn(Finding("opaque_format", OPAQUE_FORMAT, path=out), stacklevel=3)
        frames = map(put_on_white, frames)
        if out.suffix.lower() == ".gif":
            write_gif(out, frames, fps, times=times, synthetic=True)
        else:
            is_small = bool(first) and first[0][..., 0].size <= SMALL_PIXELS
            quantizer = SMALL_QUANTIZER if is_small else QUANTIZER
            write_video(out, frames, fps, sound, times=times, quantizer=quantizer, synthetic=True)


def _with_opacity(frame: Image) -> Image:
    return frame if frame.shape[2] == 4 else np.asarray(cv2.cvtColor(frame, cv2.COLOR_RGB2RGBA))
