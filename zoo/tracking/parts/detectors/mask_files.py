"""The subject as the user's own masks show it."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path

import cv2
import numpy as np
from PIL import Image

from components.data.media.frame_iterators import list_images
from components.data.media.recording import Recording
from registry.findings import Finding
from registry.roles import DETECTORS
from registry.subjects import GIVEN_MASKS, Mask, Subjects
from registry.type_aliases import Array
from zoo.tracking.finders.motion.crop_notes import format_frames
from zoo.tracking.finders.subjects.tracks import describe_brief, describe_missing, link_masks

MAX_SUBJECTS = 32  # a mask with more values is one subject with soft edges
MAX_ASPECT_ERROR = 0.03
WHITE = 255
VOID = 255  # in a palette, as in DAVIS and PASCAL VOC: pixels that nobody has labelled
MISSING_FILES = (
    "'{folder}' has no mask file for {places}. Such frames are left out, except for a short gap "
    "within a clip."
)


@DETECTORS.register_module("detectors/mask_files")
class MaskFiles:
    """Reads the masks from PNG files, one for each frame; ``prepare video --masks`` builds it.

    Black or transparent pixels are background. Each other value or colour is a subject, and these
    are numbered in ascending order. A mask may be smaller than its frame, with equal proportions.

    Args:
        folder: holds the mask files, or one subfolder per recording, named after the recording.
            Each file is named like its image, or ends with its frame number. Frame numbers count
            from 0, unless there is a file for each frame.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Subjects
    Source: none
    """

    def __init__(self, *, folder: str) -> None:
        if not Path(folder).is_dir():
            raise FileNotFoundError(f"there is no folder '{folder}'. Give that of the PNG masks.")
        self.folder = Path(folder)

    def find(self, recording: Recording) -> Subjects:
        """Return all subjects of the masks.

        Raises:
            ValueError: the files do not match the frames, cannot be read, or are all empty.
        """
        folder = self.locate(recording.path if recording.is_on_disk else None)
        files = _match_frames(folder, recording)
        masks: dict[int, list[Mask | None]] = defaultdict(lambda: [None] * recording.num_frames)
        for t, frame in enumerate(recording):
            for value, mask in _read_masks(files[t], frame) if t in files else ():
                masks[value][t] = mask
        numbered = enumerate(sorted(masks), 1)
        tracks = [each for n, value in numbered for each in link_masks(masks[value], recording, n)]
        if not tracks:
            raise ValueError(
                f"the masks in '{folder}' show no subject in enough consecutive frames. Give one "
                "for each frame, with the subject in white on black."
            )
        missing = set(range(recording.num_frames)).difference(files)
        notes = describe_missing(tracks, recording, skipped=missing)
        if missing:
            places = format_frames(sorted(missing))
            notes.append(Finding("missing_masks", MISSING_FILES, folder=folder, places=places))
        notes += describe_brief(range(1, len(masks) + 1), tracks)
        if min(files) == 1:
            message = "'{file}' is taken for the second frame, since frames count from 0."
            notes.append(Finding("masks_from_one", message, file=files[1]))
        return Subjects(tracks=tracks, notes=notes, supervision=GIVEN_MASKS)

    def check_recordings(self, recordings: Sequence[Path], regions: object) -> None:
        """Raise ValueError if recordings would share their masks, or are divided into regions."""
        if regions is not None:
            raise ValueError("regions and masks both say where the subject is. Leave out one.")
        folders = [self.locate(path) for path in recordings]
        for path, folder in zip(recordings, folders):
            if folders.count(folder) > 1:
                raise ValueError(
                    f"'{path}' has no masks of its own. Give each recording another name, and a "
                    f"folder such as '{self.folder / path.stem}'."
                )

    def locate(self, recording: Path | None) -> Path:
        """Return the folder with the masks of a recording."""
        names = (recording.name, recording.stem) if recording else ()
        return next(filter(Path.is_dir, (self.folder / name for name in names)), self.folder)


def _match_frames(folder: Path, recording: Recording) -> dict[int, Path]:
    """Return the file of each frame that has one."""
    files = [file for file in list_images(folder) if file.suffix.lower() == ".png"]
    if not files:
        raise ValueError(f"'{folder}' has no PNG file, and no folder named as the recording.")
    images = list_images(recording.path) if recording.is_on_disk else []
    frames = {name: t for t, image in enumerate(images) for name in (image.stem, image.name)}
    if all(file.stem in frames for file in files):
        return {frames[file.stem]: file for file in files}
    if len(files) == recording.num_frames:
        return dict(enumerate(files))
    matched: dict[int, Path] = {}
    for file in files:
        numbers = [int(digits) for digits in re.findall(r"\d+", file.stem)]
        if images or not numbers or numbers[-1] >= recording.num_frames or numbers[-1] in matched:
            raise ValueError(
                f"'{folder}' has {len(files)} masks for {recording.num_frames} frames, and it is "
                f"unclear which frame '{file.name}' shows. Name each mask as its image, or by its "
                "frame's number in a video, from 0."
            )
        matched[numbers[-1]] = file
    return matched


def _read_masks(file: Path, frame: Array) -> Iterator[tuple[int, Mask]]:
    """Yield each value of a file with its mask."""
    try:
        with Image.open(file) as image:
            values = _to_values(image)
    except (OSError, SyntaxError, Image.DecompressionBombError) as error:
        raise ValueError(f"the mask '{file}' cannot be read: {error}. Write it again.") from error
    scale = np.divide(frame.shape[1::-1], values.shape[::-1])
    if abs(scale[0] / scale[1] - 1) > MAX_ASPECT_ERROR:
        raise ValueError(
            f"the mask '{file}' has {values.shape[1]} x {values.shape[0]} pixels, but its frame "
            f"{frame.shape[1]} x {frame.shape[0]}. Give masks of the whole frames."
        )
    for value in np.unique(values[values > 0]).tolist():
        pixels = (values == value).astype(np.uint8)
        left, top, width, height = cv2.boundingRect(pixels)
        window = np.tile(scale, 2) * (left, top, width, height)
        yield value, Mask(pixels[top : top + height, left : left + width], tuple(window.tolist()))


def _to_values(image: Image.Image) -> Array:
    """Return a number (H, W) for the subject of each pixel, and 0 for the background."""
    if image.mode == "P":
        indices = np.asarray(image)
        colours = np.asarray(image.convert("RGBA"))
        is_void = (indices == VOID) & (len(np.unique(indices)) > 2)
        is_blank = is_void | (colours[..., -1] == 0)
        channels = np.where(is_blank[..., None], 0, colours[..., :3])
    else:
        channels = np.atleast_3d(np.asarray(image.convert("L") if image.mode == "1" else image))
    alpha = None
    if "A" in image.getbands():
        alpha = channels[..., -1].astype(np.int64)
        channels = channels[..., :-1]
    brightness = channels.max(axis=-1).astype(np.int64)
    is_grey = brightness == channels.min(axis=-1)
    # colours come after all greys, in the order of DAVIS's palette
    values = np.where(is_grey, brightness, channels @ 256 ** np.arange(1, channels.shape[-1] + 1))
    if alpha is not None and alpha.min() == 0:  # then black can be a subject too
        values = np.maximum(values, 1) * (2 * alpha > alpha.max())
        brightness = alpha
    return WHITE * (2 * brightness > brightness.max()) if _is_soft(values) else values


def _is_soft(values: Array) -> bool:
    """Return whether most values are those of a blurred edge, which cover no area."""
    present = np.unique(values[values > 0])
    if len(present) > MAX_SUBJECTS:
        return True
    kernel = np.ones((3, 3), np.uint8)
    num_solid = sum(cv2.erode((values == v).astype(np.uint8), kernel).any() for v in present)
    return bool(len(present) > 1 and 2 * num_solid < len(present))
