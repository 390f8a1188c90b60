"""Find landmarks in videos, images and prepared sets: as arrays, or as files."""

from __future__ import annotations

import copy
import tempfile
from collections.abc import Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch

from components.data.store.reader import is_prepared
from registry.errors import ConfigError
from registry.runtime.device import fast_bfloat16, select_device
from registry.runtime.distributed import init_independent_ranks
from registry.runtime.progress import write_line
from zoo.inference.cropping import crop_recording
from zoo.inference.frame_sources import (
    FrameSource,
    ImageSource,
    PreparedSource,
    VideoSource,
    check_input,
    list_recordings,
    open_sources,
)
from zoo.inference.instances.top_down import TopDownPredictor
from zoo.inference.live.overlay import LiveOverlay
from zoo.inference.output_folder import OutputFolder
from zoo.inference.overlays import write_overlays
from zoo.inference.predictor import Predictor
from zoo.inference.track_formats import FORMATS_WITH_TIMES, check_formats
from zoo.inference.tracks import Tracks
from zoo.models.load import best_device, load
from zoo.models.model import Model


@dataclass(frozen=True, slots=True)
class PredictionResult:
    """What :func:`predict_to_files` wrote for one recording; its fields are the keys of --json."""

    input: Path
    table: Path  # CSV with a row per frame: file, width, height; x, y in pixels and score
    files: tuple[Path, ...]  # one per requested format, then the further files of some formats
    drawn: tuple[Path, ...]  # overlays: the video or the images with their landmarks
    frames: int
    landmarks: int
    stated: int  # frames that the input declares; more than ``frames`` if it is damaged
    absent: int = 0  # frames without any individual; only counted if they were looked for
    smoothed: float | None = None  # mean distance in pixels by which smoothing moved a point
    checked: int = 0  # frames that were compared with the training images
    unusual: int = 0  # how many of those were out of distribution
    needs_labels: bool = False  # its mean score is below the least that the model expects
    individuals: int = 1
    doubtful: int = 0  # moments at which identities may be wrong


def predict(
    model: Model | str | Path,
    source: str | Path,
    *,
    crop: bool = False,
    fps: float | None = None,
    min_score: float = 0.0,
    smooth: int = 0,
    device: str | None = None,
    batch_size: int = 16,
    num_individuals: int | None = None,
) -> Tracks:
    """Find the landmarks in every frame of a recording. No result is written to disk.

    Frames are streamed, so only the points stay in memory. Of a damaged video, the readable frames
    are used, with a warning. A model from ``fit`` finds and tracks its animals with its detector,
    decodes a video over time, which undoes short swaps between limbs, and says on stderr if the
    recording needs labels.

    Args:
        model: from ``zoo.load``, or a reference as it takes them.
        source: a video, an image, a folder of images, or a set made by ``keypoint-zoo prepare``.
            For a set with several recordings, use :func:`predict_recordings`.
        crop: first crop to the moving subjects, for a model that was trained on such crops and has
            no detector. The crops go to a temporary folder; points are in pixels of the frame.
        fps: frame rate of a source without timestamps, such as a folder or a raw stream. A
            recording's own timestamps take precedence. Images are decoded over time only with it.
        min_score: points with a lower confidence become NaN.
        smooth: length in frames of a running median. A folder is smoothed only with ``fps``.
        device: ``cpu``, ``cuda``, ``cuda:N`` or ``mps``. By default a loaded model runs where it
            is, and a reference on CUDA if available. A loaded model is copied, never moved.
        batch_size: frames per forward pass.
        num_individuals: the most animals that a frame shows, for a model with a detector. Tracks
            are better with it. By default one, if the model has only seen single animals.

    Returns:
        :class:`~zoo.inference.tracks.Tracks` of T frames, N individuals (1 unless several were
        found) and K landmarks: ``names`` (K,), ``xy`` (T, N, K, 2) in pixels, ``confidence``
        (T, N, K), and ``times`` (T,) in seconds, which is None if neither the source nor ``fps``
        gives any.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not take images.
        OSError, ValueError: the source cannot be read, or holds several recordings.

    Example:
        ``tracks = zoo.predict("named-treadmill", "clip.mp4", crop=True)``; then
        ``tracks.xy[:, 0, tracks.names.index("nose")]`` is the path of the nose, (T, 2).
    """
    path = Path(source)
    check_input(path)
    predictor = make_predictor(model, device, batch_size, fps, min_score, smooth, num_individuals)
    with closing(_iter_sources(predictor, path, crop)) as sources:
        recording = next(sources)
        is_part = isinstance(recording, PreparedSource) and not recording.is_whole_set
        if is_part or (is_prepared(path) and len(set(list_recordings(path, crop))) > 1):
            raise ValueError(
                f"'{path}' holds several recordings. Give one of them, or use "
                "zoo.inference.predict.predict_recordings, which yields the tracks of each."
            )
        return predictor.run(recording, recording.path.stem).tracks


def predict_recordings(
    model: Model | str | Path,
    source: str | Path,
    *,
    crop: bool = False,
    fps: float | None = None,
    min_score: float = 0.0,
    smooth: int = 0,
    device: str | None = None,
    batch_size: int = 16,
    num_individuals: int | None = None,
) -> Iterator[Tracks]:
    """Yield the tracks of each recording of a prepared set, or of a folder that is cropped.

    Arguments and errors are those of :func:`predict`. ``Tracks.source`` names the recording.
    """
    path = Path(source)
    check_input(path)
    predictor = make_predictor(model, device, batch_size, fps, min_score, smooth, num_individuals)
    with closing(_iter_sources(predictor, path, crop)) as sources:
        for recording in sources:
            yield predictor.run(recording, recording.path.stem).tracks


def predict_to_files(
    ref: str | Path,
    inputs: Sequence[str | Path],
    out: str | Path,
    *,
    batch_size: int = 16,
    formats: Sequence[str] = (),
    smooth: int = 0,
    min_score: float = 0.0,
    crop: bool = False,
    fps: float | None = None,
    video: bool = True,
    amp: bool = False,
    launcher: str = "none",
    num_individuals: int | None = None,
) -> Iterator[PredictionResult]:
    """Write landmarks and overlays of several inputs; yield each recording when it is finished.

    Until then, the points of a video or prepared set are kept in ``NAME_landmarks.unfinished``, so
    that the same call resumes after an interruption.

    Args:
        ref: as for ``zoo.load``.
        inputs: images, folders of images, videos, and sets made by ``keypoint-zoo prepare``.
        out: folder for the results, ``NAME_landmarks.*``. An input, or the result of another one,
            is never overwritten.
        batch_size, smooth, min_score, fps, num_individuals: as for :func:`predict`.
        formats: keys of `zoo.inference.track_formats.FORMATS` to write beside the CSV.
        crop: as for :func:`predict`, but the crops are kept in ``out`` and reused.
        video: also write overlays of videos and prepared sets. That of a video with a single
            individual is drawn meanwhile, unless the points are smoothed or the call resumes.
        amp: autocast to bfloat16, unless the device would only emulate it.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes share the inputs.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not take images.
        OSError, ValueError: an input cannot be read, or a result cannot be written.
    """
    paths = [Path(path) for path in inputs]
    for path in paths:
        check_input(path)
    if Path(out).exists() and not Path(out).is_dir():
        raise NotADirectoryError(f"--out '{out}' is a file. Give a folder for the results.")
    check_formats(formats)
    rank, world_size = init_independent_ranks(launcher)
    predictor = make_predictor(ref, None, batch_size, fps, min_score, smooth, num_individuals)
    predictor.amp = amp and fast_bfloat16(best_device())
    if amp and not predictor.amp:
        write_line("--amp is ignored: this device would only emulate bfloat16, which is slower.")
    folder = OutputFolder(Path(out), paths)
    if world_size > 1:  # a name depends on those before it, and all ranks must agree
        for path in paths:
            for recording in list_recordings(path, crop):
                folder.result_name(recording)
    for path in paths[rank::world_size]:
        if crop and not is_prepared(path):
            crops = folder.root / f"{folder.result_name(path)}_cropped"
            crop_recording(path, crops, predictor.preprocess.image_size, predictor.crop_scale)
            path = crops
        for source in _open_sources(predictor, path):
            yield _write_results(predictor, path, source, folder, formats, video)


def make_predictor(
    model: Model | str | Path,
    device: str | None,
    batch_size: int,
    fps: float | None,
    min_score: float,
    smooth: int,
    num_individuals: int | None,
) -> Predictor:
    """Return the predictor that suits a model; arguments and errors are those of `predict`."""
    if isinstance(model, Model):
        loaded, name = model, "the model"
        if device is not None:
            target = torch.empty(0, device=select_device(device)).device  # with its index
            if target != next(model.parameters()).device:
                loaded = copy.deepcopy(model).to(target)
    else:
        loaded, name = load(model, device=str(select_device(device))), str(model)
    options: dict[str, Any] = {"fps": fps, "min_score": min_score, "smooth": smooth}
    if getattr(loaded, "instance_detector", None) is not None:
        options["num_individuals"] = num_individuals
        return TopDownPredictor(loaded, name, batch_size=batch_size, **options)
    if num_individuals is not None:
        raise ConfigError(
            f"{name} has no detector, so it cannot count animals. Leave out --individuals."
        )
    return Predictor(loaded, name, batch_size=batch_size, **options)


def _open_sources(predictor: Predictor, path: Path) -> Iterator[FrameSource]:
    """Yield the recordings at a path; for a detector, not the thumbnails of whole frames."""
    for source in open_sources(path, predictor.preprocess):
        if predictor.has_detector and isinstance(source, PreparedSource) and source.is_uncropped:
            if not source.path.exists():
                raise FileNotFoundError(
                    f"'{path}' holds only small copies of '{source.path}', which is gone. Give the "
                    "recording itself."
                )
            yield from open_sources(source.path, predictor.preprocess)
        else:
            yield source


def _iter_sources(
    predictor: Predictor, path: Path, crop: bool
) -> Generator[FrameSource, None, None]:
    """Yield the recordings at a path; their crops exist until the generator is closed."""
    if not crop or is_prepared(path):
        yield from _open_sources(predictor, path)
        return
    with tempfile.TemporaryDirectory() as temporary:
        crops = Path(temporary, "crops")
        crop_recording(path, crops, predictor.preprocess.image_size, predictor.crop_scale)
        yield from open_sources(crops, predictor.preprocess)


def _write_results(
    predictor: Predictor,
    input_path: Path,
    source: FrameSource,
    folder: OutputFolder,
    formats: Sequence[str],
    video: bool,
) -> PredictionResult:
    """Run the model on one recording, then write its overlays and tables."""
    name = folder.result_name(source.path)
    is_images, is_clips = isinstance(source, ImageSource), isinstance(source, PreparedSource)
    resume_files = {}
    if is_images:
        folder.protect(source.images)
    else:
        folder.root.mkdir(parents=True, exist_ok=True)
        for clip in source.clips:
            stem = f"{name}_{clip}" if is_clips else name
            resume_files[clip] = folder.reserve(f"{stem}_landmarks.unfinished")
    overlays: tuple[Path, ...] = ()
    # Tracking and smoothing need all frames, and a resumed run does not see the earlier ones.
    is_final_soon = predictor.is_single and predictor.smooth < 2
    resumes = any(file.exists() for file in resume_files.values())
    if video and isinstance(source, VideoSource) and is_final_soon and not resumes:
        path = folder.check_free(f"{name}_landmarks.mp4")
        with closing(LiveOverlay(path, source, predictor)) as overlay:
            prediction = predictor.run(source, name, resume_files, overlay.add_peaks)
            if overlay.finish(prediction.tracks):
                overlays = (folder.reserve(path.name),)
    else:
        prediction = predictor.run(source, name, resume_files)
    tracks = prediction.tracks
    if tracks.times is None and (source.reader or FORMATS_WITH_TIMES.intersection(formats)):
        write_line(
            f"{source.path} states no frame rate, so its results have no times. Add --fps with "
            "its frames per second."
        )
    if not overlays and (video or is_images):
        overlays = write_overlays(source, tracks, folder, name)
    # Programs read the CSV by position, and that of a prepared set has no width and height.
    table, *files = folder.write(name, tracks, formats, size_columns=not is_clips)
    for file in resume_files.values():
        file.unlink()
    num_frames = len(tracks.xy)
    num_unreadable = source.reader.missing if source.reader and not is_clips else 0
    return PredictionResult(
        input=input_path,
        table=table,
        files=tuple(files),
        drawn=overlays,
        frames=num_frames,
        landmarks=len(tracks.names),
        stated=num_frames + num_unreadable,
        absent=prediction.num_absent if is_clips or predictor.has_detector else 0,
        smoothed=prediction.smoothing_distance,
        checked=len(prediction.ood_remarks),
        unusual=sum(map(bool, prediction.ood_remarks)),
        needs_labels=prediction.needs_labels,
        individuals=tracks.xy.shape[1],
        doubtful=len(tracks.doubtful),
    )
