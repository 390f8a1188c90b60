"""Attach masks to tracks: the subject finder's masks, or else the model's."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from itertools import batched

import cv2
import numpy as np
import torch

from components.data.formats.frame_names import FrameNames
from components.data.media.files import recording_name
from components.data.media.grayscale import expand_gray
from components.data.media.recording import Recording
from components.data.media.resize import cut_window
from components.data.motion.windows import MIN_SIDE, window_around
from components.rendering.animation import Rendering
from components.rendering.methods import find_layer_names, finds_subject
from registry.contract import need
from registry.errors import ConfigError
from registry.runtime.modules import eval_mode
from registry.runtime.progress import track_progress
from registry.subjects import Box
from registry.type_aliases import Array
from zoo.models.model import Model
from zoo.tracking.inference.crops.prepared import PreparedRecording
from zoo.tracking.results.masks import ABSENT, WHITE, Masks, MaskSpool
from zoo.tracking.results.source_frames import iter_images, list_predicted
from zoo.tracking.results.tracks import Tracks

# Crop size over pose extent; leaves room for a trunk below the lowest joint.
SUBJECT_CROP_SCALE = 1.6

View = tuple[tuple[int, int], Array, Box]  # frame and individual, the model's image, its window


def check_has_masks(model: Model, recording: Recording) -> None:
    """Raise ConfigError if neither the model nor a finder gives masks for a recording."""
    has_own = model.follows_mask and not recording.is_prepared
    if has_own or _draws_masks(model, recording) or _has_stored_masks(recording):
        return
    if model.needs_own_crops:
        problem = "but factorized-faces draws those of faces"
    elif recording.is_prepared:
        problem = "and none is stored with its crops. Crop the recording itself, with --subject X,Y"
    else:
        problem = "but a subject finder can. Add --crop"
    raise ConfigError(f"the model draws no masks for '{recording.path}', {problem}.")


def with_masks(
    tracks: Tracks, recording: Recording, model: Model | None = None, batch_size: int = 1
) -> Tracks:
    """Return the tracks with the finder's masks; with the model's if those are rough or missing.

    Raises:
        FileNotFoundError: a model is given, but the size of the frames is unknown.
    """
    if model is not None and tracks.sizes is None:
        raise FileNotFoundError(
            f"masks need the frame size of '{recording.path}', which is gone. Put it back."
        )
    if tracks.masks is not None:  # those of a student
        return tracks
    masks = read_stored_masks(recording)
    is_rough = isinstance(recording, PreparedRecording) and any(
        recording.store.finding(clip).get("rough_masks") for clip in recording.clips
    )
    if model is not None and _draws_masks(model, recording) and (masks is None or is_rough):
        with eval_mode(model):
            masks = _draw_masks(model, recording, tracks, batch_size)
    return replace(tracks, masks=masks)


def read_stored_masks(recording: Recording) -> Masks | None:
    """Copy the finder's masks from a recording's clips, which may be deleted later; or None."""
    if not isinstance(recording, PreparedRecording) or not _has_stored_masks(recording):
        return None
    store = recording.store
    crops = recording.locate_crops()
    length = len(crops)
    if (sizes := recording.frame_sizes(length)) is None:
        return None
    spool = MaskSpool()
    keys = np.full(crops.shape[:2], ABSENT)
    for place, clip, t in _iter_crops(crops):
        if png := store.subject_png(clip, t):
            keys[place] = spool.append(png, store.window(clip, t))
    finders = {store.finding(clip).get("finder") for clip in recording.clips}
    origin = ", ".join(sorted(filter(None, finders)))
    name = recording_name(recording.path)
    frames = recording.image_names(name, length) or FrameNames(name, length)
    return Masks(origin, frames, sizes, recording.predicted_frames(length), spool, keys)


def _has_stored_masks(recording: Recording) -> bool:
    if not isinstance(recording, PreparedRecording):
        return False
    store = recording.store
    clips = filter(store.finding, recording.clips)
    return any(store.subject_png(clip, t) for clip in clips for t in range(store.lengths[clip]))


def _draws_masks(model: Model, recording: Recording) -> bool:
    sees_whole_frames = recording.regions is None and model.instance_detector is None
    has_views = recording.is_prepared or sees_whole_frames or finds_subject(model)
    return "mask" in find_layer_names(model) and has_views


def _iter_crops(crops: Array) -> Iterator[tuple[tuple[int, int], int, int]]:
    """Yield (frame, individual), clip and index in the clip for each crop of `locate_crops`."""
    for frame, individuals in enumerate(crops):
        for individual, (clip, t) in enumerate(individuals.tolist()):
            if clip >= 0:
                yield (frame, individual), clip, t


def _iter_views(model: Model, recording: Recording, tracks: Tracks) -> Iterator[View]:
    if isinstance(recording, PreparedRecording):
        yield from _iter_cropped_views(recording)
        return
    preprocess = model.preprocess
    assert preprocess is not None
    for t, image in iter_images(recording, tracks, list_predicted(tracks)):
        if not finds_subject(model):
            height, width = image.shape[:2]
            yield (t, 0), preprocess.fitted(image)[0], preprocess.window((width, height))
            continue
        for individual, xy in enumerate(tracks.xy[t]):  # a crop around each pose that has points
            if len(points := xy[np.isfinite(xy[:, 0])]):
                side = max(SUBJECT_CROP_SCALE * np.ptp(points, axis=0).max(), MIN_SIDE)
                center = (points.min(axis=0) + points.max(axis=0)) / 2
                window = window_around(center.tolist(), (side, side))
                yield (t, individual), cut_window(image, window, preprocess.image_size), window


def _iter_cropped_views(recording: PreparedRecording) -> Iterator[View]:
    """Yield the crops clip by clip, since a clip without stored crops is cropped in one pass."""
    store = recording.store
    places: dict[int, dict[int, tuple[int, int]]] = defaultdict(dict)  # by clip and index there
    for place, clip, t in _iter_crops(recording.locate_crops()):
        places[clip][t] = place
    for clip, own in places.items():
        for (t, place), image in zip(own.items(), store.iter_images(clip, list(own))):
            yield place, expand_gray(image), store.window(clip, t)


@torch.no_grad()
def _draw_masks(model: Model, recording: Recording, tracks: Tracks, batch_size: int) -> Masks:
    """Reconstruct each frame with the model, and return the masks of the reconstructions."""
    assert tracks.sizes is not None
    # The views are crops, so a whole-image model's inner ``image_pipeline`` renders them.
    drawer = getattr(model, "image_pipeline", model) if finds_subject(model) else model
    rendering = Rendering(drawer)
    spool = MaskSpool()
    keys = np.full(tracks.xy.shape[:2], ABSENT)
    views = _iter_views(model, recording, tracks)
    views = track_progress(views, recording.expected_length, "drawing masks")
    for batch in batched(views, batch_size, strict=False):
        places, pixels, windows = zip(*batch)
        images = torch.from_numpy(np.stack(pixels)).movedim(-1, 1) / WHITE
        images = images.to(next(model.parameters()))
        landmarks = need(rendering.predict(images), "landmarks")
        if finds_subject(drawer):  # its renderer would search the crops again
            masks = need(landmarks, "extra.mask")
        else:
            masks = need(rendering.renderer(images)(landmarks), "layers.mask")
        greys = (WHITE * masks[:, 0].float().clamp(0, 1)).round().byte().cpu().numpy()
        for place, grey, window in zip(places, greys, windows):
            keys[place] = spool.append(cv2.imencode(".png", grey)[1].tobytes(), window)
    return Masks("the model", tracks.frames, tracks.sizes, tracks.predicted_frames, spool, keys)
