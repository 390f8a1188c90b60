"""Finding landmarks in pictures and videos: drawings and tables."""

from __future__ import annotations

import contextlib
import hashlib
import warnings
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from itertools import islice
from os.path import realpath  # of a loop of links, too, for which Path.resolve raises
from pathlib import Path
from typing import Any

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from components.data.media.downscale import iter_downscaled
from components.data.media.resize import ROOM, fit_affine, to_pixels
from components.data.media.video import (
    VideoReader,
    is_image,
    is_video,
    natural_sort_key,
    read_image,
    write_video,
)
from components.data.sources.find_clips import find_clips
from components.data.store.reader import FILE, FrameStore, is_prepared
from components.visualization.draw import draw_landmarks, write_png
from registry.data.loader import evenly_spaced
from registry.data.out_of_distribution import CHECKED, warn_out_of_distribution
from registry.errors import ConfigError
from registry.io.atomic import translate_disk_errors
from registry.io.locks import exclusive_lock
from registry.runtime.device import fast_bfloat16
from registry.runtime.distributed import init_independent_ranks
from registry.runtime.progress import track_progress, write_line
from zoo.inference.track_formats import (
    FORMATS,
    Tracks,
    assign_individuals,
    check_formats,
    write_tracks,
)
from zoo.models.load import best_device, load

Frame = NDArray[np.uint8]
Array = NDArray[np.float32]

FILLED = 3  # lengths of a pose: side of a picture that it fills
TRAIL = 12  # frames over which the overlay shows where a landmark came from

AT_ONCE = 4  # batches, which bounds the memory; one thread decodes a video no faster


@dataclass(frozen=True, slots=True)
class PredictionResult:
    """What was found in one image, folder of images, or recording."""

    input: Path
    table: Path  # CSV with a row per frame: file, width, height; x, y in pixels and score
    files: tuple[Path, ...]  # the same in the other formats that were asked for
    drawn: tuple[Path, ...]  # the pictures, or the video, with the landmarks drawn
    frames: int
    landmarks: int
    stated: int  # frames of the input; more than ``frames`` if it is damaged or cut short
    absent: int = 0  # frames in which nobody is seen; only known after a crop
    smoothed: float | None = None  # pixels by which the median over time moved a point
    checked: int = 0  # number of frames that were compared with the training images
    unusual: int = 0  # how many of these look unlike them


@dataclass(frozen=True, slots=True)
class _Results:
    """Where results go, and in which form."""

    out: Path
    formats: Sequence[str]
    smooth: int
    video: bool
    sure: float  # points with a lower score are left out
    taken: set[str]  # real paths that must not be written
    named: dict[str, Path]  # recordings by the names of their results

    def name_of(self, recording: Path) -> str:
        """Return a recording's own name, after that of its folder if another one has that name."""
        path, name = recording.absolute(), ""
        for part in reversed(path.with_suffix("").parts[1:]):
            name = f"{part}_{name}" if name else part
            if self.named.setdefault(name, path) == path:
                break
        return name

    def claimed(self, name: str) -> Path:
        target = self.out / name
        if realpath(target) in self.taken:
            raise ValueError(
                f"'{target}' is an input, or the result of another one. Give another --out, or "
                "rename the input."
            )
        self.taken.add(realpath(target))
        return target

    def write(self, stem: str, tracks: Tracks) -> list[Path]:
        """Write the table and the other formats."""
        written = []
        for name in dict.fromkeys(("csv", *self.formats)):
            written.append(self.claimed(f"{stem}_landmarks{FORMATS[name][0]}"))
            write_tracks(tracks, name, written[-1])
        return written

    def sure_of(self, found: Array) -> Array:
        """Return points (..., 3), NaN for x and y where the score is too low."""
        if self.sure and np.isnan(found[..., 2]).all():
            raise ConfigError("this model does not say how sure it is. Leave out --sure.")
        unsure = (found[..., 2] < self.sure)[..., None] & [True, True, False]
        return np.where(unsure, np.float32(np.nan), found)

    def smoothed(self, tracks: Tracks) -> tuple[Tracks, float | None]:
        return tracks.smoothed(self.smooth) if self.smooth > 1 else (tracks, None)


def predict(
    ref: str | Path,
    inputs: Sequence[str | Path],
    out: str | Path,
    *,
    batch_size: int = 16,
    formats: Sequence[str] = (),
    smooth: int = 0,
    sure: float = 0.0,
    crop: bool = False,
    video: bool = True,
    amp: bool = False,
    launcher: str = "none",
) -> Iterator[PredictionResult]:
    """Find landmarks in images, folders and videos; yield each input when it is done.

    Videos are streamed. What was found in one is kept beside the results until it is complete, so
    that the same call continues after an interruption. Of a damaged video, the frames that can be
    read are used, and there is a warning.

    Args:
        ref: as for ``zoo.load``.
        inputs: images, folders of images, videos, and sets made by ``keypoint-zoo prepare``.
        out: folder for the results, ``NAME_landmarks.*``. An input, or the result of another one,
            is never overwritten.
        batch_size: frames in memory at a time.
        formats: of `zoo.inference.track_formats.FORMATS`, beside the CSV.
        smooth: frames of a recording over which the median is taken.
        sure: points with a lower score are left out, such as those of what is not in the picture.
        crop: first cut out what moves in videos and folders of frames, as ``keypoint-zoo prepare
            video`` does; the result is kept in ``out`` and used again.
        video: draw the landmarks on videos, too.
        amp: autocast to bfloat16, unless the device would only emulate it.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes share the inputs.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not take images.
        OSError, ValueError: an input cannot be read, or a result cannot be written.
    """
    for path in map(Path, inputs):
        if not path.exists():
            raise FileNotFoundError(
                f"there is no input '{path}'. Give an image, a folder of images, or a video."
            )
        if not (path.is_dir() or is_image(path)):
            next(iter(VideoReader(path)))  # what is no video is said now, not hours later
    if Path(out).exists() and not Path(out).is_dir():
        raise NotADirectoryError(f"--out '{out}' is a file. Give a folder for the results.")
    check_formats(formats)
    rank, ranks = init_independent_ranks(launcher)
    model = load(ref, device=best_device())
    if model.preprocess is None or not model.keypoints["count"] or not hasattr(model, "predict"):
        raise ConfigError(
            f"{ref} does not find landmarks in images. Give a model of images with an image_size."
        )
    if amp and fast_bfloat16(best_device()):
        model.predict = partial(_in_bfloat16, model.predict)
    elif amp:
        write_line("--amp is ignored: this device would only emulate bfloat16, which is slower.")
    results = _Results(Path(out), formats, smooth, video, sure, set(map(realpath, inputs)), {})
    if ranks > 1:  # all must agree on the names, which depend on those given before
        for path in map(Path, inputs):
            for recording in _recordings(path, crop):
                results.name_of(recording)
    for path in map(Path, inputs[rank::ranks]):
        if crop and not is_prepared(path):
            path = _cropped(path, results, model)
        if is_prepared(path):
            yield from _predict_set(model, path, results, max(batch_size, 1))
        elif path.is_dir() or is_image(path):
            yield _predict_images(model, path, results, max(batch_size, 1))
        else:
            yield _predict_video(model, path, results, max(batch_size, 1))


def _in_bfloat16(predict: Callable[[Tensor], Any], images: Tensor) -> Any:
    with torch.autocast(images.device.type, torch.bfloat16):  # it holds for one thread only
        return predict(images)


def _recordings(path: Path, crop: bool) -> list[Path]:
    """Return all that the results of an input are named after, in order."""
    if is_prepared(path):
        prepared = FrameStore(path)
        return [Path(prepared.file(clip)) for clip in range(len(prepared.lengths))]
    clips = find_clips(path) if crop else []
    return [path, *(clip.paths[0] if clip.one_file else clip.paths[0].parent for clip in clips)]


def _cropped(recording: Path, results: _Results, model: Any) -> Path:
    """Prepare a recording as the training images were; return its folder beside the results.

    Raises:
        ValueError: it is a single image.
    """
    from components.data.store.writer import prepare
    from registry.build import build

    if is_image(recording) and not recording.is_dir():
        raise ValueError(f"--crop finds what moves, and '{recording}' is one image. Leave it out.")
    folder = results.out / f"{results.name_of(recording)}_cropped"
    room = model.usual and model.usual.room
    options = {"raw": str(recording.absolute()), "room": room or ROOM}
    reader = build({"type": "readers/video", **options}, "readers/video", "readers")
    origin = {"reader": "video", "options": options}
    with contextlib.suppress(OSError, ValueError):  # missing, or interrupted
        if FrameStore(folder).about["options"] == options:
            return folder
    prepare(reader, folder, origin=origin, image_size=model.preprocess.image_size)
    return folder


def _cure(model: Any) -> str:
    """Return what helps if a recording looks unlike the training images."""
    if model.usual is None or not model.usual.room:
        return ""
    return "Add --crop: it was trained on what moves, cut out of the picture."


def _found(model: Any, images: Tensor, to_original: Callable[[Tensor], Any]) -> Array:
    """Return x, y in original pixels and score (B, K, 3); NaN for the score if there is none."""
    landmarks = model.predict(images).landmarks
    pixels = np.stack(to_original(landmarks.xy))
    scores = np.full(pixels.shape[:2], np.nan, np.float32)
    if landmarks.score is not None:
        scores = landmarks.score.float().cpu().numpy()
    return np.concatenate((pixels, scores[..., None]), axis=-1).astype(np.float32)


def _tracks(model: Any, found: Array, frames: Sequence[str], source: Any, **more: Any) -> Tracks:
    """Return points (T, N, K, 3) of N individuals with all that is known about them."""
    scores = None if np.isnan(found[..., 2]).all() else found[..., 2]
    edges = [(int(a), int(b)) for a, b in model.keypoints["edges"]]
    return Tracks(model.keypoints["names"], edges, frames, found[..., :2], scores, source, **more)


def _resumed(file: Path, key: str, count: int, batches: Callable[[int], Iterable[Array]]) -> Array:
    """Return points (T, K, 3) that are kept in a file until all have been found.

    Args:
        file: where.
        key: what they depend on; those of another key are found again.
        count: K.
        batches: called with a number of frames, yields the points of all later ones.
    """
    head, size = hashlib.sha256(key.encode("utf-8", "replace")).digest(), 12 * count
    busy = f"'{file}' is being written by {{}}. Wait for it, or choose another --out."
    with exclusive_lock(file.with_name(f".{file.name}.claim"), busy), translate_disk_errors(file):
        kept = file.read_bytes() if file.is_file() else b""
        known = (len(kept) - len(head)) // size if kept.startswith(head) else 0
        rows = [np.frombuffer(kept, "<f4", 3 * count * known, len(head))] if known else []
        with contextlib.ExitStack() as stack:
            writer = None
            for batch in batches(known):
                if writer is None:  # only now: of what cannot be read, nothing is left behind
                    writer = stack.enter_context(file.open("r+b" if known else "wb"))
                    writer.write(head)
                    writer.seek(len(head) + known * size)
                    writer.truncate()
                rows.append(batch.astype("<f4").ravel())
                writer.write(rows[-1].tobytes())
                writer.flush()
    return np.concatenate(rows).reshape(-1, count, 3).astype(np.float32)


def _key(model: Any, path: Path) -> str:
    """Return what the points of a video depend on: the model's numbers and the file."""
    digest = hashlib.sha256()
    for name, value in sorted(model.state_dict().items()):
        digest.update(name.encode() + value.detach().cpu().contiguous().numpy().tobytes())
    about = path.stat()
    return f"{digest.hexdigest()} {path.absolute()} {about.st_size} {about.st_mtime_ns}"


def thread_map(do: Callable[[Any], Any], items: Iterable[Any]) -> Iterator[Any]:
    """Yield ``do(item)`` in order while threads, which share torch's, are at the next ones.

    A network of this size is done sooner by one core per batch than by all cores together.
    """
    cores = torch.get_num_threads()
    several = min(cores, AT_ONCE)
    own = (max(cores // several, 1),)
    coming = deque[Future[Any]]()
    workers = ThreadPoolExecutor(several, "predict", torch.set_num_threads, own)
    try:
        for item in items:
            coming.append(workers.submit(do, item))
            if len(coming) > several:
                yield coming.popleft().result()
        while coming:
            yield coming.popleft().result()
    finally:
        workers.shutdown(cancel_futures=True)
        torch.set_num_threads(cores)  # what threads set counts for all later ones


def _predict_video(model: Any, path: Path, results: _Results, batch_size: int) -> PredictionResult:
    """Write tables of a video and draw on it; frames are streamed, one batch at a time."""
    reader = VideoReader(path)
    looked_at = set(evenly_spaced(reader.stated_length or 10 * CHECKED, CHECKED))
    remarks: list[str] = []
    height, width = next(iter(reader)).shape[:2]
    how = model.preprocess
    whole = how.fit == "stretch" and how.crop is None
    affine = fit_affine((width, height), how.fit, how.crop)

    def read(start: int) -> Iterator[list[Frame]]:
        pictures = iter_downscaled(reader, how.image_size) if whole else reader
        frames = islice(track_progress(pictures, reader.stated_length, str(path)), start, None)
        while batch := list(islice(frames, batch_size)):
            yield batch

    def find(batch: list[Frame]) -> tuple[Any, Array]:
        ready = model.preprocess(batch)
        return ready, _found(model, ready.images, lambda xy: to_pixels(xy.cpu().numpy(), affine))

    def batches(start: int) -> Iterator[Array]:
        for ready, points in thread_map(find, read(start)):
            yield points
            chosen = [i for i in range(len(ready.images)) if start + i in looked_at]
            if model.usual is not None and chosen:
                remarks.extend(model.usual.remarks(model, ready.images[chosen]))
            start += len(ready.images)

    results.out.mkdir(parents=True, exist_ok=True)
    stem = results.name_of(path)
    unfinished = results.claimed(f"{stem}_landmarks.unfinished")
    count = len(model.keypoints["names"])
    found = results.sure_of(_resumed(unfinished, _key(model, path), count, batches))[:, None]
    frames = [f"{stem}/{t:06d}" for t in range(len(found))]
    sizes = np.full((len(found), 2), (width, height))
    tracks = _tracks(model, found, frames, str(path), sizes=sizes, fps=reader.fps)
    tracks, moved = results.smoothed(tracks)
    drawn = _overlaid(results, reader, tracks, stem)
    table, *files = results.write(stem, tracks)
    unfinished.unlink()
    warn_out_of_distribution(remarks, str(path), _cure(model))
    return PredictionResult(
        path,
        table,
        tuple(files),
        drawn,
        len(found),
        count,
        len(found) + reader.missing,
        smoothed=moved,
        checked=len(remarks),
        unusual=sum(map(bool, remarks)),
    )


def _overlaid(
    results: _Results, reader: VideoReader, tracks: Tracks, stem: str
) -> tuple[Path, ...]:
    """Draw landmarks, limbs, names and trails on a video."""
    if not results.video:
        return ()

    size = _size(tracks)

    def pictures() -> Iterator[Frame]:
        for t, frame in enumerate(track_progress(reader, len(tracks.xy), "drawing")):
            if t < len(tracks.xy):
                frame = _with(frame, tracks, t, size)
            yield frame

    target = results.claimed(f"{stem}_landmarks.mp4")
    write_video(target, pictures(), reader.fps)
    return (target,)


def _size(tracks: Tracks) -> int:
    """Return the side of a picture that an individual would fill; 0 if that is unknown."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", RuntimeWarning)  # nobody is seen
        long = np.nanmax(tracks.xy, axis=2) - np.nanmin(tracks.xy, axis=2)
        usual = float(np.nanmedian(long.max(axis=-1)))
    return round(FILLED * usual) if usual > 0 else 0


def _with(frame: Frame, tracks: Tracks, t: int, size: int, trail: int = TRAIL) -> Frame:
    """Return a frame with the landmarks, by name if there is one individual, else numbered."""
    past = tracks.xy[max(t - trail, 0) : t + 1]
    for own in range(past.shape[1]):
        names = tracks.names if past.shape[1] == 1 else [f"#{own + 1}"]
        frame = draw_landmarks(
            frame, past[-1, own], tracks.edges, names=names, past=past[:, own], size=size
        )
    return frame


def _drawn(
    results: _Results, folder: Path, stem: str, names: Sequence[str], tracks: Tracks
) -> Iterator[Path]:
    """Draw on the images of a folder, if it is still there; yield the pictures."""
    size = _size(tracks)
    for t, name in enumerate(names):
        if results.video and (folder / name).is_file():
            picture = read_image(folder / name)
            picture = _with(picture, tracks, t, size, trail=0)
            target = results.claimed(f"{stem}_landmarks/{Path(name).stem}_landmarks.png")
            write_png(target, picture)
            yield target


def _predict_images(model: Any, path: Path, results: _Results, batch_size: int) -> PredictionResult:
    """Write tables of an image, or of a folder of them, and draw on each."""
    images = [path]
    if path.is_dir():
        images = sorted((file for file in path.iterdir() if is_image(file)), key=natural_sort_key)
    if not images:
        raise FileNotFoundError(f"the folder '{path}' has no images. Give images or a video.")
    looked_at = set(evenly_spaced(len(images), CHECKED))
    results.taken.update(map(realpath, images))
    stem = results.name_of(path)
    rows, sizes, drawn = list[Array](), list[tuple[int, int]](), list[Path]()
    remarks: list[str] = []
    pictures = track_progress(map(read_image, images), len(images), str(path))
    while batch := list(islice(pictures, batch_size)):
        ready = model.preprocess(batch)
        rows.append(results.sure_of(_found(model, ready.images, ready.to_original)))
        chosen = [i for i in range(len(batch)) if len(sizes) + i in looked_at]
        if model.usual is not None and chosen:
            remarks.extend(model.usual.remarks(model, ready.images[chosen]))
        for picture, points in zip(batch, rows[-1]):
            name = f"{stem}_landmarks/{images[len(sizes)].stem}" if path.is_dir() else stem
            drawn.append(results.claimed(f"{name}_landmarks.png"))
            write_png(drawn[-1], draw_landmarks(picture, points[:, :2], model.keypoints["edges"]))
            sizes.append((picture.shape[1], picture.shape[0]))
    found, names = np.concatenate(rows)[:, None], [image.name for image in images]
    sources = list(map(str, images))
    tracks = _tracks(model, found, names, sources, sizes=np.array(sizes))
    table, *files = results.write(stem, tracks)
    warn_out_of_distribution(remarks, str(path), _cure(model) if path.is_dir() else "")
    return PredictionResult(
        path,
        table,
        tuple(files),
        tuple(drawn),
        len(found),
        found.shape[2],
        len(found),
        checked=len(remarks),
        unusual=sum(map(bool, remarks)),
    )


def _predict_set(
    model: Any, root: Path, results: _Results, batch_size: int
) -> Iterator[PredictionResult]:
    """Write tables for each recording of a prepared set, in its pixels, and draw on its frames.

    Its clips are individuals, or one that is away for a time.
    """
    prepared = FrameStore(root, model.preprocess.image_size)
    recordings: dict[str, list[int]] = {}
    for clip in range(len(prepared.lengths)):
        recordings.setdefault(prepared.file(clip), []).append(clip)
    results.out.mkdir(parents=True, exist_ok=True)
    count, key = len(model.keypoints["names"]), _key(model, root / FILE)
    for file, clips in recordings.items():
        unfinished, points = list[Path](), list[Array]()
        stem = results.name_of(Path(file))
        for clip in clips:
            kept = results.claimed(f"{stem}_{clip}_landmarks.unfinished")
            unfinished.append(kept)
            rows = partial(_on_clip, model, prepared, clip, batch_size)
            points.append(results.sure_of(_resumed(kept, f"{key} {clip}", count, rows)))
        labels = [
            [prepared.frame_name(clip, t) for t in range(prepared.lengths[clip])] for clip in clips
        ]
        reader, fps = None, 25.0
        if is_video(Path(file)) and Path(file).is_file():
            reader = VideoReader(file)
            fps = reader.fps
        if all(label.isdecimal() for own in labels for label in own):
            last = max(int(own[-1]) + 1 for own in labels)
            names = [f"{t:06d}" for t in range(max(last, reader.stated_length if reader else 0))]
        else:
            names = sorted({label for own in labels for label in own}, key=natural_sort_key)
        place = {name: t for t, name in enumerate(names)}
        spans = [(place[own[0]], place[own[-1]] + 1) for own in labels]
        order = sorted(range(len(clips)), key=spans.__getitem__)
        ends = [prepared.windows(clips[n])[[0, -1]] for n in order]
        middles = [corners[:, :2] + corners[:, 2:] / 2 for corners in ends]
        individuals = list(assign_individuals([spans[n] for n in order], middles))
        shape = (len(names), max(individuals) + 1, *points[0].shape[1:])
        found = np.full(shape, np.nan, np.float32)
        for n, own in zip(order, individuals):
            found[[place[label] for label in labels[n]], own] = points[n]
        frames = [f"{stem}/{name}" for name in names]
        tracks, moved = results.smoothed(_tracks(model, found, frames, file, fps=fps))
        if reader:
            drawn = _overlaid(results, reader, tracks, stem)
        else:
            drawn = tuple(_drawn(results, Path(file), stem, names, tracks))
        table, *files = results.write(stem, tracks)
        for kept in unfinished:
            kept.unlink()
        absent = int(np.isnan(found[..., 0]).all(axis=(1, 2)).sum())
        yield PredictionResult(
            root,
            table,
            tuple(files),
            drawn,
            len(names),
            found.shape[2],
            len(names),
            absent=absent,
            smoothed=moved,
        )


def _on_clip(
    model: Any, prepared: FrameStore, clip: int, batch_size: int, start: int
) -> Iterator[Array]:
    """Yield what is found in the frames of a clip (B, K, 3), in pixels of its recording."""
    length = int(prepared.lengths[clip])
    frames = islice(track_progress(range(length), length, prepared.name(clip)), start, None)

    def read() -> Iterator[tuple[Frame, list[Array]]]:
        while batch := list(islice(frames, batch_size)):
            affines = [fit_affine((0, 0), crop=prepared.window(clip, t)) for t in batch]
            yield np.stack([prepared.image(clip, t) for t in batch]), affines

    def find(batch: tuple[Frame, list[Array]]) -> Array:
        images = torch.from_numpy(batch[0]).to(model.preprocess.device).permute(0, 3, 1, 2) / 255

        def to_original(xy: Tensor) -> list[Array]:
            return [to_pixels(p, a) for p, a in zip(xy.float().cpu().numpy(), batch[1])]

        return _found(model, images.to(model.preprocess.dtype), to_original)

    yield from thread_map(find, read())
