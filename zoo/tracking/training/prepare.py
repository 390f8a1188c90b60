"""Turn recordings, or a downloaded dataset, into a set to train on."""

from __future__ import annotations

import gc
import hashlib
import os
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from components.data.formats.regions import read_regions, require_regions
from components.data.store import writer
from components.data.store.database import list_recorded_files
from components.data.store.label_checks import check_labels
from components.data.store.reader import FrameStore
from components.data.store.recordings import Recordings, use_named_device
from registry.advice import public_function
from registry.build import build
from registry.errors import ConfigError
from registry.findings import Finding, as_finding
from registry.io.folders import claim_folder
from registry.io.provenance import digest_files
from registry.limits import MAX_IMAGE_SIDE, MAX_WORKERS, refuse_above
from registry.runtime.allocator import release_freed_memory
from registry.runtime.progress import write_line
from registry.subject_selection import SubjectLike, format_selection
from registry.subjects import FILE_FINDER, PREPARE_AGAIN_HINT, describe_supervision
from registry.type_aliases import PathLike
from registry.typecheck import to_plain
from registry.wording import format_count, list_some
from zoo.catalog.config_search import NATIVE_DATASETS
from zoo.errors import UsageError
from zoo.tracking.finders.subjects.find import finder_config

if TYPE_CHECKING:
    from zoo.tracking.results.masks import Masks

DIGEST_LENGTH = 12
MAX_LISTED_SKIPS = 5


@dataclass(frozen=True)
class PreparedSet:
    """A prepared set. It can be used as the path of its folder; a notebook shows its first sheet.

    Attributes:
        folder: where it is.
        clips, frames: the numbers of clips and frames. Both are 0 for a dataset that is only
            linked, and in all but the first process of a launcher.
        new: the number of clips that this call has added.
        skipped: (name, reason) of what could not be read.
        keypoint_names: those of its labels, if it has any.
        sheets: pictures of the crops and masks of your own recordings.
        findings: what the reader and the subject finder have noticed.
        label_findings: what is doubtful about its labels.
        summary: all this as lines of text.
    """

    folder: Path
    clips: int = 0
    frames: int = 0
    new: int = 0
    skipped: Sequence[tuple[str, str]] = ()
    keypoint_names: Sequence[str] = ()
    sheets: Sequence[Path] = ()
    findings: Sequence[Finding] = ()
    label_findings: Sequence[Finding] = ()
    summary: Sequence[str] = ()

    def __fspath__(self) -> str:
        return os.fspath(self.folder)

    def __str__(self) -> str:
        return os.fspath(self)

    def __repr__(self) -> str:
        return f"PreparedSet({str(self)!r}, clips={self.clips}, frames={self.frames})"

    def _repr_png_(self) -> bytes | None:
        return self.sheets[0].read_bytes() if self.sheets and self.sheets[0].is_file() else None

    def read_masks(self, recording: PathLike | None = None) -> Masks:
        """Return the subject finder's masks of a recording, in its pixels.

        Args:
            recording: the video or folder as it was prepared, if the set holds several.

        Raises:
            ValueError: the set does not hold this one recording, or has no masks of it.
        """
        from zoo.tracking.inference.crops.prepared import list_recordings
        from zoo.tracking.inference.masks import read_stored_masks  # these import torch

        stored = list_recordings(FrameStore(self.folder, cache=False))
        chosen = stored
        if recording is not None:
            chosen = [each for each in stored if each.path.resolve() == Path(recording).resolve()]
        if len(chosen) != 1:
            raise ValueError(f"name one recording of '{self}', such as '{stored[0].path}'.")
        if (masks := read_stored_masks(chosen[0])) is None:
            raise ValueError(
                f"'{self}' has no masks of '{chosen[0].path}'. Prepare it into another folder, "
                "with subject=(X, Y) for a pixel on the subject."
            )
        return masks


class LabelError(ConfigError):
    """The labels of a set cannot be right; ``prepared`` is the set as it was written."""

    prepared: PreparedSet


@public_function
def prepare(
    source: PathLike | Iterable[PathLike],
    out: PathLike | None = None,
    *,
    reader: str = "video",
    subject: SubjectLike | None = None,
    finder: str | Mapping[str, Any] | None = None,
    masks: PathLike | None = None,
    regions: PathLike | None = None,
    size: int | None = None,
    fit: str = "stretch",
    options: Mapping[str, Any] | None = None,
    workers: int = 0,
    device: str | None = None,
    launcher: str = "none",
    verbose: bool = True,
) -> PreparedSet:
    """Find the subject of recordings, and store a square crop and a mask for each frame.

    Calling it again continues after an interruption. New recordings join the set if you name it as
    ``out``, or if ``source`` also holds all of its recordings.

    Args:
        source: a video, a folder of frames, a folder of these, or a list.
        out: the folder of the set; by default ``data/READER``.
        reader: ``video``, or a dataset or tool of ``keypoint-zoo prepare --list``.
        subject: the subject's number, ``"all"``, a pixel ``(x, y)`` or a box ``(left, top, width,
            height)`` in the first frame, text such as ``"X,Y@FRAME"``, or a list of points, boxes
            or texts.
        finder: the name or the config of the subject finder. The default downloads DETR and SAM 2
            once; ``auto`` uses no model that has learned from labels.
        masks: a folder with your own masks, a PNG file for each frame.
        regions: a file that lists the regions in which to look, such as arenas.
        size: side of the stored images in pixels; 128 by default for recordings. 224, at which
            DINOv2 reads them, gives sharper crops and masks.
        fit: how whole frames are made square: ``stretch``, ``pad`` or ``crop``.
        options: further arguments of the reader, such as ``{"crop_scale": 3}``.
        workers: the number of worker processes. With workers, a script needs ``if __name__ ==
            "__main__":``.
        device: of the finder's networks; by default, a GPU if one works.
        launcher: none, pytorch, slurm or mpi; its processes replace the workers.
        verbose: write the summary to stderr, after the progress.

    Raises:
        ConfigError: an option or the labels are wrong, ``out`` was prepared with other settings, or
            the default ``out`` holds other recordings.
        OSError, ValueError: nothing can be read, or the set cannot be written.

    Example:
        >>> data = zoo.prepare("clip.mp4")  # doctest: +SKIP
        >>> run = zoo.train("discovery_student", data)  # doctest: +SKIP
    """
    refuse_above(MAX_IMAGE_SIDE, size, "--size", "pixels along a side")
    refuse_above(MAX_WORKERS, workers, "--workers", "processes")
    inputs = _list_inputs(source, reader)
    folder = Path(out or f"data/{reader}")
    search = {"subject": subject, "finder": finder, "masks": masks, "regions": regions}
    for name, value in search.items():
        if value is not None and reader != "video":
            raise UsageError(f"prepare {reader} takes no --{name}; only prepare video does.")
    if reader in NATIVE_DATASETS:
        from components.data.sources.native_datasets import link_native_dataset

        given = {"size": size, "fit": fit != "stretch", "set": options, "device": device}
        given["workers"] = workers
        for name in filter(given.get, given):
            raise UsageError(f"prepare {reader} only links the dataset, so it takes no --{name}.")
        prepared = PreparedSet(folder, summary=link_native_dataset(reader, inputs[0], folder))
    else:
        arguments = to_plain(dict(options or {}))
        origin = {"reader": reader, "options": arguments}
        if reader == "video":
            _add_search(arguments, **to_plain(search))
        raw = inputs[0] if len(inputs) == 1 else inputs
        with use_named_device(device and str(device)):
            built = _build_reader(reader, {"raw": raw, **arguments})
            if out is None and isinstance(built, Recordings):
                _refuse_other_recordings(folder, built)
            if masks is not None:  # so that the set notices when they change
                origin["masks"] = _digest_masks(Path(masks))
            result = writer.prepare(
                built,
                folder,
                origin=origin,
                image_size=size,
                fit=fit,
                workers=workers,
                launcher=launcher,
            )
        prepared = PreparedSet(folder, **result._asdict())
        if prepared.clips:
            prepared = _inspect(prepared, built)
            if isinstance(file := arguments.get("annotations"), str):
                _keep_undecided(folder, file)
        del built
        if prepared.new and FrameStore(folder).supervision:
            gc.collect()  # the finder's networks would hold 500 MB throughout a training
            release_freed_memory()
    if verbose:
        for line in prepared.summary:
            write_line(line)
    return prepared


def _refuse_other_recordings(folder: Path, reader: Recordings) -> None:
    """Keep new recordings out of a default folder that holds others, perhaps of another subject."""
    stored = set(map(os.path.realpath, list_recorded_files(folder)))
    given = {os.path.realpath(clip.file) for clip in reader.iter_labels()}
    if given - stored and (others := sorted(stored - given)):
        raise ConfigError(
            f"'{folder}' already holds {list_some(others, 1)}. For a set of its own, give another "
            f"--out. To learn from both together, give --out {folder}."
        )


def _build_reader(name: str, arguments: dict[str, Any]) -> Any:
    """Build a reader; what it finds wrong with the user's files is said without a config path."""
    try:
        return build({"type": f"readers/{name}", **arguments}, name, "readers")
    except ConfigError as error:
        cause = error.__cause__
        if isinstance(cause, (ValueError, OSError)) and str(error).startswith(f"{name}: "):
            raise ConfigError(str(cause).removeprefix(f"readers/{name}: ")) from cause
        raise


def _list_inputs(source: Any, reader: str) -> list[str]:
    is_one = isinstance(source, str) or not isinstance(source, Iterable)
    given = [source] if is_one else list(source)
    if not all(isinstance(path, (str, os.PathLike)) for path in given):
        raise TypeError("only files can be prepared. Give the path of a video or of a folder.")
    if not given:
        raise ValueError("there are no recordings. Give the path of at least one.")
    inputs = list(map(os.fspath, given))
    if reader == "video" and (missing := [path for path in inputs if not os.path.exists(path)]):
        where = "" if os.path.isabs(missing[0]) else f" in the current folder, {os.getcwd()}"
        raise FileNotFoundError(
            f"there is no '{missing[0]}'{where}. Give the path of a video or of a folder of "
            "frames, in quotes if it has spaces."
        )
    return inputs


def _add_search(
    arguments: dict[str, Any], subject: Any, finder: Any, masks: str | None, regions: str | None
) -> None:
    """Add how the subject is found to the arguments of ``readers/video``."""
    if isinstance(file := regions or arguments.get("regions"), str):
        # The set records the content, so that it notices another one under the same name.
        arguments["regions"] = require_regions(read_regions(file)).to_dict()
    set_finder = arguments.get("finder")
    if chosen := finder or set_finder:
        arguments["finder"] = finder_config(chosen)
        if set_finder and finder_config(set_finder) != arguments["finder"]:
            raise UsageError("--finder and --set both name a finder. Leave out one.")
    if masks is not None:
        if "finder" in arguments:
            raise UsageError("--masks and --finder both give the masks. Leave out one.")
        arguments["finder"] = {"type": FILE_FINDER, "folder": os.path.abspath(masks)}
    if subject is not None:
        arguments["subject"] = format_selection(subject)


def _inspect(prepared: PreparedSet, reader: Any) -> PreparedSet:
    """Check the labels of a set that has just been written, and draw its sheets."""
    store = FrameStore(prepared.folder)
    prepared = replace(
        prepared,
        keypoint_names=tuple(reader.keypoint_names),
        findings=[as_finding(note, "reader_note", "info") for note in reader.notes],
        label_findings=check_labels(store),
    )
    errors = [finding for finding in prepared.label_findings if finding.severity == "error"]
    # also without new clips: labels may differ, or a call was killed
    if reader.own_recordings and not errors:
        from components.data.store.contact_sheets import write_contact_sheets

        with claim_folder(prepared.folder):
            prepared = replace(prepared, sheets=write_contact_sheets(prepared.folder))
    prepared = replace(prepared, summary=_summarize(prepared, store, reader.own_recordings))
    if errors:
        error = LabelError(" ".join(errors))
        error.prepared = prepared
        raise error
    return prepared


def _keep_undecided(folder: Path, labels: str) -> None:
    """Note which points the corrections of a result leave open, so that none counts as hidden."""
    from zoo.tracking.training.labels.label_table import LABELS_FILE
    from zoo.tracking.training.labels.marks import read_listed_undecided, write_undecided

    if not (folder / LABELS_FILE).exists():  # else the labels are those of annotate
        store = FrameStore(folder)
        write_undecided(store, read_listed_undecided(store, labels))


def _summarize(prepared: PreparedSet, store: FrameStore, is_own: bool) -> list[str]:
    clips = f"{format_count(prepared.clips, 'clip')}, {prepared.new} new"
    lines = [f"{prepared}: {format_count(prepared.frames, 'frame')} in {clips}"]
    if skipped := prepared.skipped:
        # a public dataset may lack thousands of clips; the user's own files are all named
        listed = skipped if is_own else skipped[:MAX_LISTED_SKIPS]
        ending = ":" if len(listed) == len(skipped) else ", such as"
        lines.append(f"{len(skipped)} left out{ending}")
        lines += [f"  {file}: {reason}" for file, reason in listed]
    if is_own and prepared.keypoint_names:
        lines.append(
            f"labelled frames: {len(store.labelled)}; keypoints: {len(store.keypoint_names)}"
        )
    # a line for each finder that has found the subject of some clips
    records = filter(None, map(store.finding, range(len(store.lengths))))
    counts = Counter(record["finder"].removeprefix("detectors/") for record in records)
    for name, count in counts.items():
        lines.append(f"subject finder: {name}, for {format_count(count, 'clip')}")
    lines += describe_supervision(store.supervision)
    lines += prepared.findings
    if any(finding.values.get("subject_hint") for finding in prepared.findings):
        lines.append(PREPARE_AGAIN_HINT)
    lines += prepared.label_findings
    if sheets := prepared.sheets:
        lines.append(f"check that the pictures show the whole subject: {list_some(sheets, 1)}")
    return lines


def _digest_masks(folder: Path) -> str:
    """Return a digest of the PNG files in a folder, and of their names, which give the frames."""
    files = sorted(folder.rglob("*.[pP][nN][gG]"))
    names = [file.relative_to(folder).as_posix() for file in files]
    content = ascii([names, digest_files(files)])
    return hashlib.sha256(content.encode()).hexdigest()[:DIGEST_LENGTH]
