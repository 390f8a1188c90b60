"""Read and write the table of hand-placed keypoints of a prepared dataset."""

import contextlib
import hashlib
import io
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import numpy as np

from components.data.formats.deeplabcut import (
    ANNOTATE_SCORER,
    read_deeplabcut,
    write_deeplabcut_csv,
)
from components.data.formats.labels import Labels, make_labels
from components.data.formats.text import local_name
from components.data.media.files import VIDEO_SUFFIXES, is_video
from components.data.media.resize import fit_affine, to_normalized
from components.data.motion.cuts import are_photographs, sample_cuts
from components.data.store.label_checks import check_labels
from components.data.store.reader import FrameStore, is_prepared
from registry.errors import ConfigError
from registry.findings import Finding
from registry.io.atomic import write_text
from registry.runtime import shell
from registry.runtime.progress import write_line
from registry.type_aliases import Array

NUM_NEAR_FRAMES = 5  # around a label, which tell a recording from photographs
LABELS_FILE = "points.csv"  # in the folder of a dataset
REMOVED_FILE = "removed-point-{}.csv"  # beside it; numbered from 1
MIN_LABELLED_FRAMES = 4  # for a test; a frame counts once for each of its instances

FrameId = tuple[int, int]  # index of the clip, and of the frame within it


def frame_name(store: FrameStore, frame: FrameId) -> str:
    """Return the name of a frame in a table of labels."""
    return f"{store.name(frame[0])}/{store.frame_name(*frame)}"


def whole_name(name: str) -> str:
    """Return CLIP/FRAME for a crop of ``fit``, CLIP/STEM/NUMBER/FRAME; other names stay."""
    return re.sub(r"/([^/]+)/\d+/(?=\1(\.[^/.]*)?$)", "/", name)


def among(names: Iterable[str], others: Iterable[str]) -> set[str]:
    """Return those names of frames that are among others, as whole frames or as crops of them."""
    frames = set(map(whole_name, others))
    return {name for name in names if whole_name(name) in frames}


def from_normalized(
    store: FrameStore, poses: Iterable[tuple[FrameId, Array]], names: Sequence[str] = ()
) -> Labels:
    """Return labels in pixels of the recordings, in the order of their `places` (clip, frame).

    They are float64, so that `normalize` gives back exactly the keypoints that were given.

    Args:
        store: the dataset.
        poses: of some frames, keypoints (J, 2) or (N, J, 2) in [-1, 1]; NaN where one is missing.
        names: of the J keypoints; by default the dataset's.
    """
    names, frames, rows = names or store.keypoint_names, list[FrameId](), list[Array]()
    for frame, xy in sorted(poses, key=lambda pair: pair[0]):
        affine = fit_affine((0, 0), crop=store.window(*frame))
        pixels = (np.asarray(xy, np.float64) - affine[:, 2]) @ np.linalg.inv(affine[:, :2]).T
        rows += list(pixels.reshape(-1, len(names), 2))
        frames += [frame] * (len(rows) - len(frames))
    distinct = list(dict.fromkeys(frames))
    # Two frames of a set may have one name, so they are told apart by their places.
    xy = np.reshape(rows, (-1, len(names), 2))
    labels = replace(make_labels(names, map(str, frames), xy), xy=xy)
    places = np.array(distinct, int).reshape(-1, 2)
    return replace(labels, frames=[frame_name(store, frame) for frame in distinct], places=places)


def add_poses(store: FrameStore, labels: Labels, poses: Mapping[FrameId, Array]) -> Labels:
    """Return labels together with poses (J, 2) in [-1, 1] of other frames."""
    own = zip(labels.row_places, normalize(store, labels))
    return from_normalized(store, [*poses.items(), *own])


def normalize(store: FrameStore, labels: Labels) -> Array:
    """Return the keypoints (N, J, 2) float32 in [-1, 1] of the windows of their frames."""
    xy = np.empty(labels.xy.shape, np.float32)
    for row, frame in enumerate(labels.row_places):
        xy[row] = to_normalized(labels.xy[row], fit_affine((0, 0), crop=store.window(*frame)))
    return xy


def single_poses(store: FrameStore) -> Labels:
    """Return a row for each labelled frame of a dataset.

    Raises:
        ValueError: a frame has several instances.
    """
    frames = store.locate(store.labelled)
    return from_normalized(store, ((frame, store.points(*frame)[0]) for frame in frames))


def digest_labels(store: FrameStore) -> str:
    """Return a digest that changes with any label of a dataset, but not if that is moved."""
    labels = from_normalized(store, labelled_instances(store).items())
    rows = sorted(zip(labels.files, map(str, labels.xy.astype(np.float32).tolist())))
    return hashlib.sha256(ascii((labels.names, rows)).encode()).hexdigest()


def labelled_instances(store: FrameStore) -> dict[FrameId, Array]:
    """Return the keypoints (N, J, 2) in [-1, 1] of each frame with N > 0; NaN where missing."""
    frames = store.locate(store.labelled)
    return {frame: xy for frame in frames if len(xy := store.instances(*frame))}


def is_filmed(store: FrameStore) -> bool:
    """Return whether any labelled frame is from a video, rather than from an image file."""
    clips = {clip for clip, _ in store.locate(store.labelled)}
    return any(is_video(Path(store.file(clip))) for clip in clips)


def check_prepared(data: str | Path) -> None:
    """Raise a ConfigError that says what to give instead, unless ``data`` is a prepared set."""
    if is_prepared(data):
        return
    if Path(data).suffix.lower() in VIDEO_SUFFIXES:
        raise ConfigError(
            f"'{data}' is not a prepared set. Run `keypoint-zoo prepare video "
            f"{shell.quote(str(data))} --out data/mine` first, and then give data/mine."
        )
    absent = "" if Path(data).exists() else ": there is no such folder"
    raise ConfigError(
        f"'{data}' is not a prepared set{absent}. Give the folder that `keypoint-zoo prepare "
        "video` has written, which is its --out."
    )


def open_labelled(
    data: str | Path, labels: str | Path | None
) -> tuple[str | Path | None, FrameStore]:
    """Return the label file (None if the dataset holds the labels) and the labelled dataset.

    The labels are checked, and a line is written for each that is doubtful or was corrected.

    Raises:
        ConfigError: ``data`` is not a prepared dataset, or the labels do not fit its frames or are
            too few to train on and cannot be propagated.
    """
    check_prepared(data)
    if labels is None and Path(data, LABELS_FILE).is_file():
        labels = Path(data, LABELS_FILE)  # annotate has copied the dataset's own labels into it
    store = FrameStore(data, annotations=None if labels is None else str(labels))
    if labels is None and not len(store.labelled):
        raise ConfigError(
            f"'{data}' has no labelled frames. Place points with keypoint-zoo annotate "
            f"{shell.quote(str(data))}, or give a file of them with --labels."
        )
    findings = check_labels(store)
    for finding in findings:
        if finding.severity != "error":
            write_line(finding)
    if errors := [finding for finding in findings if finding.severity == "error"]:
        raise ConfigError(f"'{labels or data}': {' '.join(errors)}")
    if not allows_test(store):
        _check_propagation(data, store)
    poses = np.concatenate([store.instances(*f) for f in store.locate(store.labelled)])
    never_labelled = np.isnan(poses).all(axis=(0, 2))
    if never_labelled.any():
        missing = ", ".join(np.array(store.keypoint_names)[never_labelled])
        if allows_test(store) or never_labelled.all():
            raise ConfigError(
                f"no frame has the point {missing}. Place it with keypoint-zoo annotate, or remove "
                "it from the labels."
            )
        message = (
            "no frame has the point {missing}, so the model will always give it a low score. To "
            "learn it, label a frame that shows it."
        )
        write_line(Finding("unlabelled_keypoints", message, missing=missing))
    return labels, store


def allows_test(store: FrameStore) -> bool:
    """Return whether a set has enough labels to hold some out, and thus to state an error."""
    frames = store.locate(store.labelled[:MIN_LABELLED_FRAMES])
    return sum(max(len(store.instances(*frame)), 1) for frame in frames) >= MIN_LABELLED_FRAMES


def is_in_sequence(store: FrameStore, frame: FrameId) -> bool:
    """Return whether a frame is one of consecutive frames, rather than a photograph."""
    clip, t = frame
    if store.lengths[clip] <= MIN_LABELLED_FRAMES or store.finding(clip).get("photographs"):
        return False
    if store.finding(clip) or is_video(Path(store.file(clip))):
        return True
    start = min(max(t - NUM_NEAR_FRAMES // 2, 0), store.lengths[clip] - NUM_NEAR_FRAMES)
    near = range(max(start, 0), start + NUM_NEAR_FRAMES)
    return not are_photographs(*sample_cuts(partial(store.image, clip), near))


def _check_propagation(data: str | Path, store: FrameStore) -> None:
    """Raise ConfigError unless the labels are of one subject in consecutive frames."""
    instances = labelled_instances(store)
    count = sum(map(len, instances.values()))
    if count == len(instances) and any(is_in_sequence(store, frame) for frame in instances):
        return
    labelled = f"points in {count} of its frames"
    if count > len(instances):
        labelled = f"{count} labelled animals"
    raise ConfigError(
        f"'{data}' has {labelled}. Label at least {MIN_LABELLED_FRAMES}. Fewer are enough only in "
        "a video whose frames or crops show one subject."
    )


def format_labels(labels: Labels) -> str:
    """Return labels as CSV in DeepLabCut's layout, whose individuals only count within a frame."""
    text, labels = io.StringIO(), replace(labels, xy=labels.xy.astype(np.float32))
    write_deeplabcut_csv(text, labels, ANNOTATE_SCORER, numbered=False, number_format=".2f")
    return text.getvalue()


def write_labels(file: Path, labels: Labels) -> None:
    """Write `format_labels` atomically; it may contain file names that are not UTF-8."""
    write_text(file, format_labels(labels), errors="surrogateescape")


def back_up_point(
    data: FrameStore, names: Sequence[str], index: int, instances: Mapping[FrameId, Array]
) -> Path:
    """Write the labels of one keypoint to a new table in the dataset; return its file.

    If a frame has several instances, the other keypoints follow, to tell whose each label is.

    Args:
        data: the dataset.
        names: of the J keypoints.
        index: of the keypoint.
        instances: (N, J, 2) of the frames that have it.
    """
    columns = [index]
    if any(len(xy) > 1 for xy in instances.values()):
        columns += [j for j in range(len(names)) if j != index]
    poses = ((frame, xy[:, columns]) for frame, xy in instances.items())
    file = data.root / REMOVED_FILE.format(max(_backups(data), default=0) + 1)
    write_labels(file, from_normalized(data, poses, [names[j] for j in columns]))
    return file


def find_backup(data: FrameStore, name: str) -> Path | None:
    """Return the latest file that :func:`back_up_point` has written for a keypoint, if any."""
    for _, file in sorted(_backups(data).items(), reverse=True):
        with contextlib.suppress(ValueError):  # a damaged one holds nothing to restore
            if read_deeplabcut(file).names[0] == name:
                return file
    return None


def _backups(data: FrameStore) -> dict[int, Path]:
    pattern = re.escape(REMOVED_FILE).replace(re.escape("{}"), r"(\d+)")
    matches = (re.fullmatch(pattern, file.name) for file in data.root.iterdir())
    return {int(match[1]): data.root / match[0] for match in matches if match}


def matches_label_table(file: Path, labels: Labels) -> bool:
    """Return whether `write_labels` has written these labels, of one instance each, to a file."""
    saved, frames = read_deeplabcut(file), [local_name(name).strip() for name in labels.files]
    if (saved.names, list(saved.files)) != (labels.names, frames):
        return False
    return np.allclose(saved.xy, labels.xy, rtol=1e-6, atol=0.0051, equal_nan=True)  # its rounding
