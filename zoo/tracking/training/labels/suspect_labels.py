"""The labels that a model contradicts although it has not seen them, and their table.

Legend: F frames, J keypoints.
"""

import csv
import io
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import astuple, dataclass, fields
from pathlib import Path

import numpy as np

from components.data.formats.spreadsheet import escape_cell, unescape_cell
from components.data.media.resize import fit_affine, to_pixels
from components.data.store.reader import FrameStore
from registry.io.atomic import write_text
from registry.type_aliases import Array

SUSPECTS_FILE = "suspect_labels.csv"  # in the folder of a fit
MIN_ERROR_RATIO = 4  # to the median error of the keypoint, and to that of all
MIN_EXCHANGE_RATIO = 2.5  # of two keypoints' errors to those after exchanging them
MIN_ERROR = 0.16  # in [-1, 1], so 8 % of the crop's side
MIN_WRONG_LABELS, WRONG_LABEL_SHARE = 4, 0.02  # so many may be wrong, and this share beyond them

FrameId = tuple[int, int]


@dataclass(frozen=True)
class SuspectLabel:
    """A label far from the prediction of a model that did not learn from it; either may be wrong.

    Attributes:
        recording, frame: names of the video or folder, and of the frame in it.
        keypoint: its name.
        exchanged_with: the keypoint with which it seems to have changed places; else empty.
        x, y: the label, in pixels of the recording.
        predicted_x, predicted_y: where the model puts it.
    """

    recording: str
    frame: str
    keypoint: str
    exchanged_with: str
    x: float
    y: float
    predicted_x: float
    predicted_y: float

    @property
    def cause(self) -> str:
        """What is odd, in a few words."""
        if self.exchanged_with:
            return f"{self.keypoint} and {self.exchanged_with} seem to be exchanged"
        distance = np.hypot(self.x - self.predicted_x, self.y - self.predicted_y)
        return f"{self.keypoint} is {distance:.0f} pixels from the prediction"

    def __str__(self) -> str:
        return f"{self.recording}/{self.frame}: {self.cause}"


def find_suspects(
    store: FrameStore,
    frames: Sequence[FrameId],
    labels: Array,
    predicted: Array,
    confidence: Array | None = None,
) -> list[SuspectLabel]:
    """Return the labels with an unusually large error, the worst first; an exchange counts once.

    Args:
        store: the set that the frames are of.
        frames: clip and frame of each of the F.
        labels, predicted: (F, J, 2) in [-1, 1]; labels are NaN where there is none.
        confidence: (F, J) on any scale. If large errors are more frequent than wrong labels are,
            the model makes them itself, and only those in its surest predictions are listed.
    """
    # distances[f, a, b] is that from the label of a to the prediction of b
    distances = np.linalg.norm(labels[:, :, None] - predicted[:, None], axis=-1)
    errors = np.diagonal(distances, axis1=1, axis2=2)
    known = np.ma.masked_array(errors, ~np.isfinite(errors))
    usual = np.maximum(np.ma.median(known, axis=0).filled(0), np.ma.median(known))
    excess = np.nan_to_num(errors / np.maximum(MIN_ERROR_RATIO * usual, MIN_ERROR))
    if confidence is not None:
        excess *= confidence >= _reliable_confidence(
            confidence[~known.mask], excess[~known.mask] > 1
        )
    names, suspects, explained = store.keypoint_names, [], set()
    for f, j in sorted(np.argwhere(excess > 1).tolist(), key=lambda at: -excess[at[0], at[1]]):
        if (f, j) in explained:
            continue
        exchanged = np.nan_to_num(np.maximum(distances[f, j], distances[f, :, j]), nan=np.inf)
        other = int(exchanged.argmin())
        is_exchanged = MIN_EXCHANGE_RATIO * exchanged[other] < errors[f, [j, other]].min()
        is_exchanged &= (f, other) not in explained  # a keypoint has one partner at most
        if is_exchanged:
            explained |= {(f, j), (f, other)}
        affine = fit_affine((0, 0), crop=store.window(*frames[f]))
        points = to_pixels(np.stack((labels[f, j], predicted[f, j])), affine)
        x, y, predicted_x, predicted_y = (round(value, 2) for value in points.ravel().tolist())
        clip, t = frames[f]
        place = Path(store.file(clip) or store.name(clip)).name, store.frame_name(clip, t)
        partner = names[other] if is_exchanged else ""
        suspects.append(SuspectLabel(*place, names[j], partner, x, y, predicted_x, predicted_y))
    return suspects


def _reliable_confidence(confidence: Array, is_far: Array) -> float:
    """Return the least confidence (N,) from which on few predictions are far from their labels."""
    levels, level_of = np.unique(-confidence, return_inverse=True)
    counts, num_far = (np.bincount(level_of, weights).cumsum() for weights in (None, is_far))
    is_reliable = num_far <= MIN_WRONG_LABELS + WRONG_LABEL_SHARE * counts
    return -float(levels[is_reliable].max(initial=-np.inf))


def write_suspects(folder: Path, suspects: Sequence[SuspectLabel]) -> None:
    """Write `SUSPECTS_FILE`, with only its header if there are none."""
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(field.name for field in fields(SuspectLabel))
    for suspect in suspects:
        writer.writerow(escape_cell(v) if isinstance(v, str) else v for v in astuple(suspect))
    write_text(folder / SUSPECTS_FILE, text.getvalue(), errors="surrogateescape")


def read_suspects(folder: Path) -> list[SuspectLabel]:
    """Return the content of a folder's `SUSPECTS_FILE`; nothing if it has none.

    Raises:
        ValueError: the file was changed, and is no such table.
    """
    if not (file := folder / SUSPECTS_FILE).is_file():
        return []
    suspects = []
    rows = csv.reader(io.StringIO(file.read_text("utf-8", "surrogateescape")))
    for number, row in list(enumerate(filter(None, rows), 1))[1:]:
        try:
            recording, frame, keypoint, other = map(unescape_cell, row[:4])
            x, y, predicted_x, predicted_y = map(float, row[4:])
        except ValueError:
            raise ValueError(
                f"'{file}', row {number}, is not as fit wrote it. Remove the file, or fit again."
            ) from None
        suspects.append(
            SuspectLabel(recording, frame, keypoint, other, x, y, predicted_x, predicted_y)
        )
    return suspects


def locate_suspects(
    store: FrameStore,
    names: Sequence[str],
    instances: Mapping[FrameId, Array],
    suspects: Sequence[SuspectLabel],
) -> dict[FrameId, list[SuspectLabel]]:
    """Return the suspects of each frame, in their order, but for those corrected since.

    They are recognized by frame and position, as ``fit`` may have cut other crops than the set has.

    Args:
        store: a set of the same recordings.
        names: of its J keypoints.
        instances: its labels (N, J, 2) in [-1, 1].
        suspects: from `find_suspects`.
    """
    by_name = defaultdict(list)
    for frame in instances if suspects else ():
        for name in {store.frame_name(*frame), store.original_name(*frame)}:
            by_name[name].append(frame)
    found: dict[FrameId, list[SuspectLabel]] = {}
    for suspect in suspects:
        if suspect.keypoint not in names:
            continue
        # Crops of photographs are named after the image, without its suffix.
        for frame in by_name[suspect.frame] or by_name[Path(suspect.frame).stem]:
            xy = instances[frame][:, names.index(suspect.keypoint)]
            xy = to_pixels(xy, fit_affine((0, 0), crop=store.window(*frame)))
            if (np.abs(xy - (suspect.x, suspect.y)).max(axis=-1) < 0.05).any():
                found.setdefault(frame, []).append(suspect)
    return found
