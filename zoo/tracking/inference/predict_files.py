"""The work of the command ``predict``: find landmarks, and write them into a folder of results."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.result_formats import FORMATS, FORMATS_WITH_TIMES, check_formats
from components.data.media.files import check_exists
from components.data.media.own_results import CORRECTIONS_SUFFIX
from components.data.media.recording import Recording
from registry.findings import Finding
from registry.io.folders import LeftOut
from registry.runtime.device import fast_bfloat16
from registry.runtime.distributed import init_independent_ranks
from registry.runtime.precision import EXACT, NetworkPrecision
from registry.runtime.progress import write_line
from zoo.models.load import best_device
from zoo.tracking.inference.corrections import keep_corrected_frames, keep_corrections
from zoo.tracking.inference.inputs import list_inputs, locate, open_input
from zoo.tracking.inference.masks import check_has_masks, with_masks
from zoo.tracking.inference.predict import make_predictor
from zoo.tracking.inference.predictor import Predictor
from zoo.tracking.inference.swaps import read_swaps
from zoo.tracking.results.corrected_frames import read_corrections
from zoo.tracking.results.mask_files import MaskFiles
from zoo.tracking.results.output_folder import OutputFolder, without_overlays
from zoo.tracking.results.result_files import write_overlays
from zoo.tracking.results.result_record import EarlierResult
from zoo.tracking.results.summary import Summary, find_worst_region, measure_found
from zoo.tracking.results.zone_tables import ZONES_SUFFIX

FILE_SUFFIXES = (".csv", ".json", ".npz", ".h5", ".mp4")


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
    found: float = 1.0  # share of the frames with an animal; the mean over a given number of them
    filled: int = 0  # points that were interpolated
    summary: Path | None = None  # the table of all recordings in the folder, if there is one
    worst_region: str = ""  # that of the individual that is found least often, if it is ever absent
    precision: str = EXACT  # the lowest in which a network has computed
    networks: tuple[NetworkPrecision, ...] = ()  # each one's name, precision and the reason
    masks: Path | None = None  # the folder of PNG files
    cutout: Path | None = None  # the transparent video, or the folder of its frames
    problems: tuple[str, ...] = ()  # a few words on each reason to distrust the points
    zones: Path | None = None  # the table of the time, entries and distance in each zone


def predict_to_files(
    ref: str | Path,
    inputs: Sequence[str | Path],
    out: str | Path,
    *,
    formats: Sequence[str] = (),
    video: bool = True,
    amp: bool = False,
    launcher: str = "none",
    masks: bool = False,
    cutout: str | None = None,
    on_error: Callable[[str, Exception], None] | None = None,
    **options: Any,
) -> Iterator[PredictionResult]:
    """Write landmarks and overlays of several inputs; yield each recording when it is finished.

    Until then, the points of a video or prepared set are kept in ``NAME_landmarks.unfinished``, so
    that the same call resumes after an interruption. An input that cannot be read, or whose results
    another command is writing, does not stop the others: its error is raised after them. For
    several recordings, ``predict_summary.tsv`` lists them, the worst first.

    Args:
        ref: as for ``zoo.load``.
        inputs: images, videos, folders of either, and sets made by ``keypoint-zoo prepare``.
        out: folder for the results, ``NAME_landmarks.*``. An input, or the result of another one,
            is never overwritten, and corrections of an earlier result are kept. The other formats
            of an earlier result are written again.
        formats: keys of `components.data.formats.result_formats.FORMATS` to write beside the CSV.
        masks: also write the folder ``NAME_masks``, as :meth:`zoo.Masks.save` does.
        cutout: also write the subjects on a transparent background, as ``NAME_cutout`` in the
            format ``webm``, ``mov`` or ``png``. Images always give a folder of PNG files.
        video: also write overlays of videos and prepared sets.
        amp: autocast to bfloat16, unless the device would only emulate it.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes share the inputs.
        on_error: if any input has succeeded, this is called at the end with each of the others and
            its error, which is then not raised.
        options: the others of :func:`zoo.predict`. Crops are kept in ``out``, and used again.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not take images.
        OSError, ValueError: an input cannot be read, or a result cannot be written.
    """
    for path in map(Path, inputs):
        check_exists(path)
    if Path(out).exists() and not Path(out).is_dir():
        raise NotADirectoryError(f"--out '{out}' is a file. Give a folder for the results.")
    if not Path(out).exists() and Path(out).suffix.lower() in FILE_SUFFIXES:
        raise ValueError(f"--out '{out}' looks like a file. Give a folder for the results.")
    check_formats(formats)
    rank, world_size = init_independent_ranks(launcher)
    predictor = make_predictor(ref, None, **options)
    listed = list_inputs(predictor, list(map(Path, inputs)))
    paths = list({path.absolute(): path for path in listed}.values())
    predictor.amp = amp and fast_bfloat16(best_device(), backward=False)
    if amp and not predictor.amp:
        write_line("--amp is ignored: this device would only emulate bfloat16, which is slower.")
    paths = without_overlays(paths, Path(out))
    folder = OutputFolder(Path(out), paths)
    left_out = LeftOut(OSError, ValueError)
    is_batch = len(paths) > 1
    has_result = False
    # All inputs are opened now, so that a bad one is named before hours of work on the others.
    opened: dict[Path, list[Recording]] = {}
    own = paths[rank::world_size]
    for path in paths:
        named = [path]
        with left_out.trying(path, announce=is_batch) if path in own else suppress(*left_out.kinds):
            opened[path] = open_input(predictor, path)
            named = [recording.path for recording in opened[path]]
        if world_size > 1:  # a name depends on those before it, and all ranks must agree
            for each in named:
                folder.result_name(each)
    summary = Summary(folder.root)
    for path in own:
        if path not in opened:
            folder.result_name(path)  # so that no name changes once this input is repaired
        pending = opened.pop(path, [])
        is_batch |= len(pending) > 1
        while pending:  # each is freed, with its timestamps, when it is done
            recording = pending.pop(0)
            source = recording.path
            name = folder.result_name(source)
            is_photo = recording.is_single_image
            result = None
            crops = None if is_photo else folder.root / f"{name}_cropped"
            with (
                left_out.trying(recording.path, announce=is_batch),
                folder.claim(name),
                locate(predictor, recording, crops) as located,
            ):
                outputs = formats, video, masks, cutout
                result = _write_results(predictor, path, name, located, folder, *outputs)
            if result is not None:
                has_result = True
                unread = result.stated - result.frames
                figures = result.frames, result.found, result.doubtful, result.needs_labels
                damage = [f"{unread} frames cannot be read"] * bool(unread)
                problem = "; ".join([*damage, *result.problems])
                summary.add(name, source, *figures, result.worst_region, problem)
                if not is_photo:  # thousands of them would each rewrite the table
                    summary.write(create=is_batch)
                has_summary = is_batch or summary.path.exists()
                yield replace(result, summary=summary.path if has_summary else None)
    for failed, error in left_out.errors.items():
        summary.add_failure(folder.result_name(Path(failed)), Path(failed), error)
    summary.write(create=is_batch and (has_result or world_size > 1))
    if on_error is None or not has_result:
        left_out.raise_first()
    else:
        for name, error in left_out.errors.items():
            on_error(name, error)


def _write_results(
    predictor: Predictor,
    input_path: Path,
    name: str,
    recording: Recording,
    folder: OutputFolder,
    formats: Sequence[str],
    video: bool,
    masks: bool,
    cutout: str | None,
) -> PredictionResult:
    """Run the model on one recording, then write its overlays and tables."""
    resume_files = {}
    folder.protect(recording.images)
    folder.check_names(name)
    if not (recording.is_images or recording.is_single_image):
        for clip in recording.clips:
            stem = f"{name}_{clip}" if recording.is_prepared else name
            resume_files[clip] = folder.check_free(f"{stem}_landmarks.unfinished")
    suffixes = [FORMATS[each][0] for each in ("csv", *formats)]
    for suffix in [*suffixes, ".mp4"] if video and recording.reader is not None else suffixes:
        folder.check_free(f"{name}_landmarks{suffix}")  # before the work, rather than after it
    if masks or cutout:
        check_has_masks(predictor.model, recording)
    mask_files = MaskFiles.reserve(folder, name, recording, masks, cutout)
    earlier = EarlierResult.read(folder.root, name)
    work = folder.earlier_work
    keypoints = predictor.model.keypoints["names"]
    swaps = read_swaps(earlier.record, work, recording, keypoints, predictor.discovered_by)
    read_corrections(folder.root / (name + CORRECTIONS_SUFFIX))  # a damaged one is named at once
    prediction = predictor.run(recording, name, resume_files, swaps.poses)
    tracks = prediction.tracks
    if masks or cutout:
        tracks = with_masks(tracks, recording, predictor.model, predictor.batch_size)
    # Programs read the CSV by position, and that of a prepared set has no width and height.
    size_columns = not recording.is_prepared or recording.is_single_image
    renewed = folder.earlier_formats(name, earlier)
    tracks, is_proofread, swap_frames = keep_corrections(
        work,
        name,
        keep_corrected_frames(work, name, tracks, predictor.discovered_by),
        (*formats, *renewed),
        size_columns=size_columns,
        swaps=swaps,
        is_anchored=prediction.is_proofread,
    )
    if tracks.times is None and (recording.reader or FORMATS_WITH_TIMES.intersection(formats)):
        message = (
            "{name} states no frame rate, so its results have no times. Add --fps with its frames "
            "per second."
        )
        write_line(Finding("no_frame_rate", message, "info", name=recording.path))
    is_drawn = video or recording.is_images or recording.is_single_image
    with folder.stage_overlays(
        name, lambda stage: write_overlays(recording, tracks, stage, name) if is_drawn else ()
    ) as overlays:
        folder.remove_outdated_overlays(name, tracks, list(overlays), size_columns=size_columns)
        table, *files = folder.write(
            name,
            tracks,
            formats,
            size_columns=size_columns,
            is_proofread=is_proofread,
            swap_frames=swap_frames,
            discovered_by=predictor.discovered_by,
            renewed=renewed,
            earlier=earlier.digests,
            overlays=overlays,
        )
    folder.record_precision(name, prediction.precision)
    mask_files.write(recording, tracks)
    for file in resume_files.values():
        file.unlink()
    is_missing = np.isnan(tracks.xy[tracks.predicted, ..., 0])
    num_frames = len(is_missing)
    top_down = predictor.top_down
    looks = recording.is_prepared or predictor.finds_subjects
    num_absent = int(is_missing.all(axis=(1, 2)).sum()) if looks else 0
    is_counted = tracks.regions is not None or bool(top_down and top_down.given_count)
    return PredictionResult(
        input=input_path,
        table=table,
        files=tuple(files),
        drawn=tuple(overlays),
        frames=num_frames,
        landmarks=len(tracks.names),
        stated=num_frames + recording.num_unreadable,
        absent=num_absent,
        smoothed=prediction.smoothing_distance,
        checked=len(prediction.ood_remarks),
        unusual=sum(map(bool, prediction.ood_remarks)),
        needs_labels=prediction.needs_labels,
        individuals=tracks.xy.shape[1],
        doubtful=len(tracks.doubtful),
        found=measure_found(tracks, is_counted),
        precision=prediction.precision,
        networks=prediction.networks,
        worst_region=find_worst_region(tracks),
        filled=0 if tracks.filled is None else int(tracks.filled.sum()),
        masks=mask_files.masks,
        cutout=mask_files.cutout,
        problems=prediction.problems,
        zones=folder.root / (name + ZONES_SUFFIX) if tracks.regions or tracks.zones else None,
    )
