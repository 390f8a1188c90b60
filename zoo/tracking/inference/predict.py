"""Find the landmarks of videos, images and prepared sets, and return them as ``Tracks``."""

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import nullcontext
from pathlib import Path
from typing import Any, cast

from components.data.media.files import recording_name
from components.data.media.recording import Recording
from registry.advice import public_function
from registry.io.folders import LeftOut
from registry.subject_selection import SubjectLike
from registry.type_aliases import PathLike
from zoo.models.load import as_model
from zoo.models.model import Model
from zoo.tracking.inference.inputs import Source, check_source, list_inputs, locate, open_input
from zoo.tracking.inference.masks import check_has_masks, with_masks
from zoo.tracking.inference.predictor import Predictor
from zoo.tracking.results.tracks import Tracks


@public_function
def predict(
    model: Model | PathLike,
    source: Source,
    *,
    crop: bool | None = None,
    fps: float | None = None,
    min_score: float = 0.0,
    smooth: int = 0,
    device: str | None = None,
    batch_size: int = 16,
    num_individuals: int | None = None,
    identities: str | Path | None = None,
    regions: str | Path | None = None,
    frames: slice | range | None = None,
    fill_gaps: int = 0,
    flow_interval: int | None = None,
    finder: str | Mapping[str, Any] | None = None,
    subject: SubjectLike | None = None,
    masks: bool = False,
) -> Tracks:
    """Find the landmarks of images or of a video, in pixel coordinates; no result is saved.

    Frames are streamed, so only the points stay in memory. Of a damaged video, the readable frames
    are used, with a warning. A model from ``fit`` finds and tracks its animals with its detector,
    decodes a video over time, which undoes short swaps between limbs, and says on stderr if the
    recording needs labels. Longer recordings run in a lower precision; see ``zoo.use_precision``.

    Args:
        model: a model from ``zoo.load``, or any reference that ``zoo.load`` accepts.
        source: the path of a video, an image, a folder of images, or a set made by
            ``keypoint-zoo prepare``; or one image, a stack or a list of images, which are treated
            like the files of a folder. An image is a path, a PIL image, a NumPy array (H, W, 3) or
            a tensor (3, H, W), in RGB or gray, of integers or of floats in [0, 1]. For several
            recordings, use :func:`predict_recordings`.
        crop: whether a subject finder first crops the frames; the points are still in pixels of the
            whole frames. By default, frames are cropped if the model was trained on such crops and
            has no detector.
        fps: frame rate of a source without timestamps, such as a folder or a raw stream. A
            recording's own timestamps take precedence. Images are decoded over time only with
            ``fps``.
        min_score: points with a lower confidence become NaN.
        smooth: length in frames of a running median. A folder is smoothed only with ``fps``.
        device: ``cpu``, ``cuda``, ``cuda:N`` or ``mps``. By default a loaded model runs where it
            is, and a reference on CUDA if available. A loaded model is copied, never moved.
        batch_size: frames per forward pass.
        num_individuals: the maximum number of animals in a frame, for a model with a detector.
            Giving it improves the tracks. By default 1, if the model was trained only on single
            animals.
        identities: a label file that names the individuals in some frames. The tracks then follow
            these labels, bear their names, and are sorted by them. By default, ``num_individuals``
            is then the number of names.
        regions: a file that lists regions of the frame, such as arenas, each with its maximum
            number of animals. Tracks stay in their region and bear its name; the rest of the frame
            is ignored. Zones in the file do not affect tracking, and serve
            :meth:`zoo.Tracks.measure_zones`.
        frames: predict only these frames, such as ``slice(300, 900, 5)`` for every fifth frame from
            300 up to, but excluding, 900. Frame ``t`` is still at ``xy[t]``; the others are NaN.
        fill_gaps: the longest gap of a point, in predicted frames, that is interpolated as in
            :meth:`zoo.Tracks.fill_gaps`. A folder is filled only with ``fps``.
        flow_interval: the maximum interval between the frames of a video on which the model runs,
            from 1 to 64. Optical flow propagates the points through the other frames; where it
            fails, the model runs on those too. That saves time if the model has a backbone. By
            default, the model's own interval is used.
        finder: the name or the config of the subject finder for ``crop``, which it implies. By
            default it is the one that cropped the model's training frames.
        subject: the subject to crop, as for :func:`zoo.prepare`; it implies ``crop``.
        masks: require ``Tracks.masks``. Even without this option, crops and prepared sets bring the
            subject finder's masks, and a student gives its own. With it, a factorized model draws
            the masks where those are missing or rough.

    Returns:
        :class:`zoo.Tracks` of T frames, N individuals (1 unless several were
        found) and K landmarks: ``names`` (K,), ``xy`` (T, N, K, 2) in pixels, ``confidence``
        (T, N, K), and ``times`` (T,) in seconds, which is None if neither the source nor ``fps``
        gives any.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not take images.
        OSError, ValueError: the source cannot be read, or holds several recordings.
        TypeError: the source is none of these things.

    Example:
        ``tracks = zoo.predict("named-rodent-v2", "clip.mp4")``; then
        ``tracks.xy[:, 0, tracks.names.index("nose")]`` is the path of the nose, (T, 2).
    """
    given = check_source(source)
    predictor = make_predictor(
        model,
        device,
        crop=crop,
        fps=fps,
        min_score=min_score,
        smooth=smooth,
        batch_size=batch_size,
        num_individuals=num_individuals,
        identities=identities,
        regions=regions,
        frames=frames,
        fill_gaps=fill_gaps,
        flow_interval=flow_interval,
        finder=finder,
        subject=subject,
    )
    first, *others = list_inputs(predictor, [given])
    if others or len(recordings := open_input(predictor, first)) > 1:
        raise ValueError(
            f"'{given}' holds several recordings. Give one of them, or use "
            "zoo.predict_recordings, which yields the tracks of each."
        )
    return find_tracks(predictor, recordings[0], masks)


@public_function
def predict_recordings(
    model: Model | PathLike,
    source: PathLike | Iterable[Source],
    *,
    device: str | None = None,
    masks: bool = False,
    **options: Any,
) -> Iterator[Tracks]:
    """Yield the tracks of each of several recordings; the model is loaded only once.

    ``source`` is a list of what :func:`predict` takes, such as the paths of videos; or a prepared
    set, or a folder of videos. The other arguments and the errors are those of
    :func:`predict`. ``Tracks.source`` names the recording.
    """
    is_one = isinstance(source, (str, os.PathLike)) or hasattr(source, "shape")
    sources = [check_source(each) for each in cast(Any, [source] if is_one else source)]
    predictor = make_predictor(model, device, **options)
    inputs = list_inputs(predictor, sources)
    left_out = LeftOut(OSError, ValueError)
    for given in inputs:
        # A file that the user has not named must not cost the rest of its folder.
        is_named = any(given is each for each in sources)
        with nullcontext() if is_named else left_out.trying(given):
            recordings = open_input(predictor, given)
            while recordings:  # each is freed, with its timestamps, when it is done
                yield find_tracks(predictor, recordings.pop(0), masks)
    if len(left_out.errors) == len(inputs):
        left_out.raise_first()


def make_predictor(model: Model | PathLike, device: str | None, **options: Any) -> Predictor:
    """Load a model, or copy it to the device; arguments and errors are those of :func:`predict`."""
    return Predictor(*as_model(model, device), **options)


def find_tracks(predictor: Predictor, recording: Recording, masks: bool = False) -> Tracks:
    """Return the tracks of one recording, as :func:`predict` does."""
    with locate(predictor, recording) as located:
        if masks:
            check_has_masks(predictor.model, located)
        tracks = predictor.run(located, recording_name(recording.path)).tracks
        return with_masks(tracks, located, predictor.model if masks else None, predictor.batch_size)
