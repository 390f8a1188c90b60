"""Say what a run really trains on, and which clips it leaves out."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Any, cast

from components.data.sources.file_frames import FileFrames
from components.training.fit_encoder import is_frames
from registry import framing
from registry.config.runner_keys import as_list
from registry.data.loader import LazyDatasets, evenly_spaced
from registry.findings import Finding
from registry.roles import DATASETS
from registry.signatures import read_signature
from registry.wording import format_count, list_some

RESIZE_DESCRIPTIONS = {"stretch": "stretched", "pad": "padded", "crop": "cropped"}
MAX_MEASURED = 100  # clips, and further frames, whose size is read
MAX_COUNTED_POSES = 2000  # in a dataset of frames, which reads them one by one
READ_ERRORS = (OSError, ValueError)  # of a damaged frame, which a run reports if it ever reads it


def is_dataset(dataset: Any, *names: str) -> bool:
    """Return whether a dataset is of one of the classes ``datasets/NAME``, or of a subclass."""
    return any(isinstance(dataset, cast(type, DATASETS.get(f"datasets/{n}"))) for n in names)


def describe_left_out(dataset: Any, split: str) -> list[str]:
    """Return lines on what the dataset ``data.SPLIT`` leaves out, guesses or changes."""
    if is_dataset(dataset, "poses"):
        return list(dataset.list_remarks())
    return list(_describe_short_clips(dataset, split))


def list_unread_files(datasets: Sequence[Any]) -> tuple[list[Finding], list[str]]:
    """Return what datasets have said of damaged files, and of files of other kinds, each once."""
    joined = [getattr(each, "joined_datasets", ()) for each in datasets]
    layers = [layer for dataset in chain(datasets, *joined) for layer in iter_layers(dataset)]
    sources = [getattr(layer, "_clips", None) for layer in layers]
    files = [source for source in sources if isinstance(source, FileFrames)]
    damage = dict.fromkeys(finding for each in files for finding in each.damage)
    notes = dict.fromkeys(note for each in files for note in each.skipped_notes)
    return list(damage), list(notes)


def describe_split(datasets: LazyDatasets, name: str) -> str:
    """Return what a run uses of ``data.NAME``, which must be present."""
    dataset, data = datasets(name), datasets.data
    if name == "prior":
        text = _describe_prior(dataset) + _describe_files(data.prior)
    else:
        text = describe_dataset(getattr(data, name), dataset)
    limit = {"train": data.train_size, "prior": data.prior_size}.get(name)
    if limit is not None and limit < len(dataset):
        text += f" (data.{name}_size uses {limit} of {len(dataset)})"
    return text


def _describe_files(node: Any) -> str:
    """Return the words that name a dataset's files or folders; '' if its config has none."""
    sources = node.get("source") or node.get("annotations") or node.get("root")
    names = [str(source) for source in as_list(sources) if isinstance(source, (str, Path))]
    return f", from {list_some(names)}" if names else ""


def _describe_prior(prior: Any) -> str:
    if is_dataset(prior, "poses") and prior.is_mirrored is True:
        return f"{len(prior) // 2} poses and their mirror images"
    if is_frames(prior):
        indices = evenly_spaced(len(prior), MAX_COUNTED_POSES)
        share = sum(prior.keypoints(index) is not None for index in indices) / len(indices)
        if share < 1:
            count = "about " * (len(indices) < len(prior)) + str(round(share * len(prior)))
            return f"{count} of {len(prior)} poses, as the others are incomplete"
    return format_count(len(prior), "pose")


def describe_dataset(node: Any, dataset: Any) -> str:
    """Return the size of a dataset, and how its images are fitted to those of the model."""
    *wrappers, frames = iter_layers(dataset)
    for _ in wrappers:
        node = node.get("frame_dataset", {})
    if not hasattr(frames, "clip_ranges"):
        return format_count(len(frames), "item")
    clips = list_used_clips(dataset)
    count = len(frames)
    if any(map(_chooses_clips, wrappers)) or (is_frames(frames) and frames.random_target):
        count = sum(len(indices) for _, indices in clips)
    text = f"{format_count(len(clips), 'clip')}, {format_count(count, 'frame')}"
    if not hasattr(frames, "size") or not (sizes := list(measure_sizes(dataset))):
        return text
    rows, columns = frames.image(0).shape[:2]
    if sizes == [(columns, rows)]:
        return f"{text}, {columns} x {rows}"
    arguments = read_signature(type(frames)).parameters
    fit = node.get("fit", arguments["fit"].default if "fit" in arguments else "stretch")
    fit = framing.describe_dataset(frames).get("fit", fit)  # a prepared set has its own
    keeps_shape = all(width * rows == height * columns for width, height in sizes)
    resizing = "resized" if keeps_shape and fit == "stretch" else RESIZE_DESCRIPTIONS[fit]
    original = "several sizes" if len(sizes) > 1 else "{} x {}".format(*sizes[0])
    if keeps_shape and fit != "stretch":  # the sizes are those of the padded or cropped frames
        return f"{text}, {resizing} to {original} and resized to {columns} x {rows}"
    return f"{text}, {resizing} from {original} to {columns} x {rows}"


def iter_layers(dataset: Any) -> Iterator[Any]:
    """Yield a dataset, and then each that it wraps."""
    yield dataset
    if hasattr(dataset, "frame_dataset"):
        yield from iter_layers(dataset.frame_dataset)


def _chooses_clips(dataset: Any) -> bool:
    return is_dataset(dataset, "clips", "flow_pairs") and hasattr(dataset, "clips")


def list_used_clips(dataset: Any) -> list[tuple[str, range]]:
    """Return the names and frames of those clips that no wrapper leaves out."""
    *wrappers, frames = iter_layers(dataset)
    if wrappers and _chooses_clips(wrappers[-1]):
        return list(wrappers[-1].clips)
    skipped = {name for layer in filter(_chooses_clips, wrappers) for name in layer.skipped_clips}
    return [(name, indices) for name, indices in frames.clip_ranges() if name not in skipped]


def measure_sizes(dataset: Any) -> dict[tuple[int, int], str]:
    """Return each (width, height) that some frames show of their recording, with such a clip."""
    frames = framing.unwrap_dataset(dataset)
    samples = [("", 0)]
    if is_frames(frames):
        clips = list_used_clips(dataset)
        clips = [clips[i] for i in evenly_spaced(len(clips), MAX_MEASURED)]
        count = MAX_MEASURED // len(clips)
        samples = [(name, each[t]) for name, each in clips for t in evenly_spaced(len(each), count)]
    sizes: dict[tuple[int, int], str] = {}
    for name, index in samples:
        with suppress(*READ_ERRORS):
            width, height = (round(float(side)) for side in frames.size(index))
            sizes.setdefault((width, height), name)
    return sizes


def _describe_short_clips(dataset: Any, split: str) -> Iterator[str]:
    """Yield a line for each layer of the dataset ``data.SPLIT`` that leaves out short clips."""
    for layer in iter_layers(dataset):
        if not is_dataset(layer, "frames", "clips", "flow_pairs"):
            continue
        if not (names := getattr(layer, "skipped_clips", None)):
            continue
        count = format_count(len(names), "short clip")
        if is_dataset(layer, "clips"):
            need = f"length={layer.length} needs as many frames"
        elif is_dataset(layer, "flow_pairs"):
            need = f"gaps={layer.gaps} need {2 * min(layer.gaps)} frames"
        else:
            need = "a pair needs 2 frames"
        yield f"left out: {count} of data.{split}, as {need}: {list_some(names)}"
