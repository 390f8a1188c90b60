"""Contact sheets of a prepared set: a preview of the crops, to inspect before training."""

import re
from contextlib import suppress
from pathlib import Path

import cv2
import numpy as np

from components.data.media.frame_iterators import list_images
from components.data.media.recording import Recording
from components.data.media.resize import fit_image
from components.data.motion.windows import box_centers, window_around
from components.data.store.reader import FrameStore
from components.ops.pixel_coordinates import to_pixel
from components.visualization.images import write_png
from components.visualization.landmarks import draw_landmarks, write_names
from components.visualization.text import title_strip
from registry.subjects import UNKNOWN
from registry.wording import format_count

NUM_COLUMNS, NUM_ROWS = 8, 4
TILE_SIZE = 128  # pixels
MAX_SHEETS = 20
MAX_LABEL_LENGTH = 16  # characters that fit on a tile
CANDIDATE_SCALE = 1.35  # side of a tile in lengths of its subject, so that the label hides no head
OUTLINE_COLOUR = (255, 230, 0)


def write_contact_sheets(root: str | Path) -> list[Path]:
    """Write ``sheets/<clip>.png`` for the longest clips of a set, with evenly spaced frames.

    Frames have the aspect ratio of the recording. Keypoints are drawn where they are annotated,
    and the outline of the subject where a finder has drawn one. Each has its number in the
    video, or the name of its image.
    """
    store = FrameStore(root, TILE_SIZE)
    longest = np.sort(np.argsort(-store.lengths, kind="stable")[:MAX_SHEETS])
    paths: list[Path] = []
    for clip in longest.tolist():
        name, length = store.name(clip), store.lengths[clip]
        frames = np.unique(np.linspace(0, length - 1, NUM_COLUMNS * NUM_ROWS).round())
        tiles = [_draw_tile(store, clip, int(t)) for t in frames]
        tiles += [_blank_tile()] * (-len(tiles) % NUM_COLUMNS)
        rows = [np.hstack(tiles[i : i + NUM_COLUMNS]) for i in range(0, len(tiles), NUM_COLUMNS)]
        finding = store.finding(clip)
        subject = f"subject {finding['subject']}, " if "subject" in finding else ""
        text = f"{name}: {subject}{format_count(length, 'frame')}"
        title = title_strip(text, NUM_COLUMNS * TILE_SIZE)
        with suppress(OSError, IndexError):  # the recording may have moved
            rows += _draw_candidates(store, clip)
        stem = re.sub(r"[^\w.-]+", "_", name)
        is_taken = any(path.stem == stem for path in paths)
        paths.append(Path(root, "sheets", f"{stem}_{clip}.png" if is_taken else f"{stem}.png"))
        write_png(paths[-1], np.vstack([title, *rows]))
    return paths


def draw_outline(image: np.ndarray, mask: np.ndarray) -> np.ndarray:
    """Return an image (H, W, 3) uint8 with a line around its mask (H, W), from 0 to 1."""
    inside = (mask >= 0.5).astype(np.uint8)
    is_outline = cv2.dilate(inside, np.ones((3, 3), np.uint8)) > inside
    return np.where(is_outline[..., None], np.array(OUTLINE_COLOUR, np.uint8), image)


def _draw_candidates(store: FrameStore, clip: int) -> list[np.ndarray]:
    """Return a title and a row with all subjects of a clip's shot; nothing if it has only one."""
    finding = store.finding(clip)
    if "candidates" not in finding:
        return []
    path = Path(store.file(clip))
    recording = Recording(path, list_images(path))
    own_number = finding.get("candidate", finding.get("subject"))
    tiles = []
    for each in finding["candidates"][:NUM_COLUMNS]:
        box = np.maximum(np.rint(each["box"]), 1).astype(int).tolist()
        frame = recording.read(each["frame"]).copy()
        cv2.rectangle(frame, box, OUTLINE_COLOUR, max(box[2:]) // TILE_SIZE + 1)
        side = CANDIDATE_SCALE * max(box[2:])
        window = window_around(box_centers(box).tolist(), (side, side))
        tile, _ = fit_image(frame, TILE_SIZE, crop=window)
        taken = " (this)" if each["number"] == own_number else ""
        guess = "" if each["label"] == UNKNOWN else f" {each['label']}?"
        write_names(tile, [(f"{each['number']}{guess}{taken}", [3, 11])])
        tiles.append(tile)
    if recording.reader is not None:
        recording.reader.close()
    row = np.hstack(tiles + [_blank_tile()] * (NUM_COLUMNS - len(tiles)))
    return [title_strip("the subjects of this shot, for --subject NUMBER", row.shape[1]), row]


def _blank_tile() -> np.ndarray:
    return np.full((TILE_SIZE, TILE_SIZE, 3), 255, np.uint8)


def _draw_tile(store: FrameStore, clip: int, t: int) -> np.ndarray:
    """Return a frame with its keypoints, unstretched and centered on a white square."""
    original_size = store.size(clip, t)
    size = np.maximum(np.rint(TILE_SIZE * original_size / original_size.max()), 1).astype(int)
    width, height = size.tolist()
    left, top = (TILE_SIZE - width) // 2, (TILE_SIZE - height) // 2
    image = cv2.resize(store.image(clip, t), (width, height), interpolation=cv2.INTER_AREA)
    if (mask := store.subject_mask(clip, t, (height, width))) is not None:
        image = draw_outline(image, mask)
    tile = _blank_tile()
    tile[top : top + height, left : left + width] = image
    xy, annotated = store.points(clip, t)
    if annotated.any():
        edges = store.edges if annotated.all() else ()
        tile = draw_landmarks(tile, to_pixel(xy[annotated], size) + np.array([left, top]), edges)
    name = store.frame_name(clip, t)
    label = str(int(name)) if name.isdecimal() else name[-MAX_LABEL_LENGTH:]
    write_names(tile, [(label, [3, 11])])
    return tile
