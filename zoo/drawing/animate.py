"""Motion transfer: animate a source image with the motion of a driving video."""

from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import batched, islice
from pathlib import Path
from typing import Any, cast

import cv2
import numpy as np

from components.data.media.files import VIDEO_SUFFIXES
from components.data.media.image_stack import is_path
from components.data.media.recording import Recording
from components.data.media.resize import Crop, fit_image
from components.data.media.transparency import Colour
from components.rendering.animation import as_renders, start_animation
from components.rendering.methods import finds_subject
from registry.advice import public_function
from registry.contract import Outputs
from registry.errors import ConfigError
from registry.limits import MAX_BATCH_SIZE, refuse_above
from registry.protocols import Renders
from registry.runtime.precision import choose_precision
from registry.runtime.progress import track_progress
from registry.signatures import find_method
from registry.type_aliases import PathLike
from zoo.catalog.abilities import advise_models
from zoo.drawing.animation_frames import AnimationResult, compose_frames, deliver, put_beside
from zoo.drawing.canvas import CUTOUT, Canvas, check_layer
from zoo.drawing.clip_files import (
    ANIMATION,
    check_paths,
    iter_same_size,
    keeps_transparency,
    list_paths,
    open_clip,
)
from zoo.drawing.display_aspect import Image
from zoo.drawing.drawing import Drawing, load_for_drawing, to_crop, with_own_detector
from zoo.drawing.faces import DEFAULT_FACE_MODEL, FacePair, expects_face_crops
from zoo.drawing.people import Dance, is_stored, iter_drawn, retarget_dance
from zoo.drawing.portrait.poses import LIMITED, LOST, ClipDriver
from zoo.drawing.reference_frames import (
    ShotReference,
    check_length,
    compare_heads,
    compare_landmarks,
    find_references,
)
from zoo.drawing.render import Render
from zoo.drawing.shots import ShotReader, divide, find_shots
from zoo.drawing.subject_windows import SubjectWindows
from zoo.models.model import Model
from zoo.models.suitability import warn_if_unusual
from zoo.tracking.inference.crops.cropping import Cropping
from zoo.tracking.inference.inputs import Source
from zoo.tracking.results.tracks import Tracks

SEARCH_STEP = 4  # frames between two searches for the subject, before anything is drawn
PICTURE_FIRST = "Name the image to animate first, and then the video."
MAX_BATCH_PIXELS = 2**19  # that are rendered at a time; more only fill the memory


@dataclass(frozen=True, slots=True)
class _Inputs:
    """The model's inputs from the source picture and the driving video.

    Attributes:
        canvas: the picture.
        iter_pairs: yields each driving frame, and the model input made from it.
        windows: the crop windows that follow a moving subject, if any.
    """

    canvas: Canvas
    iter_pairs: Callable[[], Iterator[tuple[Image, Image]]]
    windows: SubjectWindows | None = None

    def iter_seen(self) -> Iterator[Image]:
        """Yield what the model sees of each driving frame."""
        return (seen for _, seen in self.iter_pairs())


@public_function
def animate(
    model: Model | PathLike,
    source: Source,
    driving: Source | Tracks,
    out: PathLike | None = None,
    *,
    absolute: bool = False,
    best_frame: bool = False,
    side_by_side: bool = False,
    adapt_scale: bool = False,
    batch_size: int = 8,
    crop: bool | None = None,
    box: Sequence[int] | None = None,
    layer: str = "render",
    reference_frame: int | None = None,
    driving_box: Sequence[int] | None = None,
    face_model: str | Path | None = None,
    finder: str | Mapping[str, Any] | None = None,
    subject: str | None = None,
    device: str | None = None,
) -> Render | AnimationResult:
    """Return a clip in which a picture moves like the driving video.

    A model with a ``working_size`` renders the whole image at the image's size, and takes ``box``
    and ``layer``. Any other model renders only the part of the image that it gets as input, at the
    model's size and in that part's aspect ratio. The result keeps the timestamps of the driving
    video. If the video is damaged, its readable frames are used, with a warning. Each shot of an
    edited video is animated separately.

    Args:
        model, device: as for :func:`zoo.predict`.
        source, driving: the picture and the video, as :func:`zoo.predict` takes them. For a model
            of people, ``driving`` may also be the tracks from :func:`zoo.predict`, or their file.
        out: write the result to this .mp4 or .gif, frame by frame, in place of returning it. A
            .webm or .mov keeps transparency. A video keeps the sound. No input is overwritten.
        absolute: copy the driving poses instead of moving relative to a reference frame.
        best_frame: take the driving frame that is closest to the source's pose as the reference,
            even if the first is nearly as close.
        side_by_side: show source, driving frame and result next to each other.
        adapt_scale: scale the motion by the ratio of the landmarks' spread in the source to that in
            the video. For people, the motion is always scaled.
        batch_size: frames in memory at a time.
        crop: follow the video's subject, as ``prepare video`` does, and find the subject of the
            image. If the model has layers, the subject also moves across the image. For a model
            trained on VoxCeleb, crop both inputs to their faces instead. With None, a model trained
            on crops gets crops, unless both inputs already are such crops.
        box: (left, top, width, height) in pixels: the part of the image to animate. For a model
            that detects faces or heads, the box only selects which one to animate.
        layer: ``render``, or the ``mask``, ``foreground`` or ``background`` of a model with layers.
            ``subject`` gives the foreground, transparent outside the mask.
        reference_frame: the index of the driving frame that has the source's pose. By default it is
            the first of each shot, unless another is clearly more like the source. A model of
            people needs no reference pose: there, it is only the frame in which the person stands
            at their position in the source.
        driving_box: like ``box``, it chooses the face or the person of the driving video.
        face_model: a portrait model whose face finder crops both inputs as in VoxCeleb. Giving it
            implies ``crop``; with ``crop`` alone, ``flow-portraits`` is used.
        finder, subject: as for ``zoo.predict``; they concern the video, and imply ``crop``.

    Returns:
        The clip (T, H, W, 3), with a fourth channel if it is transparent.
        ``about["reference_frame"]`` is the given ``reference_frame``, or else the reference frame
        of the first shot. With ``out``, only a summary is returned.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not animate images.
        OSError, ValueError: an input cannot be read, or the result cannot be written.
    """
    paths = list_paths(source, driving)
    check_paths(out, paths, ANIMATION)
    if layer == CUTOUT and out is not None and not keeps_transparency(Path(out)):
        raise ValueError(
            f"'{out}' cannot be transparent. For --layer subject, write .webm or .mov."
        )
    if batch_size < 1:
        raise ValueError(f"batch_size must be at least 1, not {batch_size}.")
    refuse_above(MAX_BATCH_SIZE, batch_size, "--batch-size", "frames in a batch")
    if reference_frame is not None and (absolute or best_frame):
        raise ValueError("--reference-frame excludes --absolute and --best-frame. Give only one.")
    model, ref, precision = _load_fast(model, device)
    # A model's own driver gets the whole frames, and the options choose another way to crop.
    if find_method(model, "driver") is None and (crop, finder, subject) == (None, None, None):
        model = with_own_detector(model)
    if (renders := as_renders(model)) is None or model.preprocess is None:
        raise ConfigError(f"{ref} does not animate images. {advise_models('draw')}")
    is_relative = best_frame or not absolute
    follows_face = model.driven_by == "face" and is_relative
    has_follower = model.driven_by == "follower"
    is_face_model = expects_face_crops(model) and renders.working_size is None
    if crop is False and (finder is not None or subject is not None):
        raise ValueError("--finder and --subject choose what to crop. Leave out --no-crop.")
    whole = Drawing(model, ref)
    still = _open_picture(source, whole.background)
    if finds_subject(model) and not has_follower and best_frame:
        raise ConfigError(f"{ref} copies each pose, and needs no --best-frame. Leave it out.")
    if model.driven_by == "joints":
        if face_model is not None:
            raise ConfigError(f"{ref} draws bodies, and needs no --face-model. Leave it out.")
        check_layer(layer, renders.layer_names)
        drawing = Drawing(model, ref, box)
        canvas = drawing.keep_transparent(drawing.canvas(still.read(0)), still)
        pose = drawing.find_subject(canvas.region, f"'{still.path}'")
        chosen = None if driving_box is None else to_crop(driving_box, "--driving-box")
        dance = Dance.read(model, driving, whole, chosen, finder=finder, subject=subject)
        poses = retarget_dance(dance, canvas, pose, chosen, absolute, reference_frame)
        count = _limit_batch(batch_size, canvas.region)
        images = iter_drawn(model, drawing, canvas, pose, poses, layer, count)
        if side_by_side:
            images = put_beside(canvas, whole, zip(dance.iter_frames(), images))
        images = track_progress(images, len(poses.xy), str(out or "drawing"))
        paths = [*paths, dance.clip.path] if dance.clip and paths else paths
        return deliver(images, dance.clip, dance.fps, out, paths, precision, reference_frame)
    if is_stored(driving):
        raise ConfigError(f"stored poses drive only a model of people, and {ref} needs the clip.")
    picture = still.read(0)
    video = open_clip(driving, whole.background, "driving")
    crops_picture = box is None
    crops_only_picture = False
    if crop is None and is_face_model:
        crop = any(np.ptp(size) for size in (picture.shape[:2], video.size_of(0)))
    elif crop is None:
        crop = whole.needs_crops(video)
        crops_picture &= whole.needs_crops(Recording.of_images([picture]))
        crops_only_picture = crops_picture and not crop
    if finds_subject(model):
        crop = False  # unless a finder is asked for, it follows the subject itself
    if finder is not None or subject is not None:
        if follows_face or has_follower or is_face_model or face_model is not None:
            raise ConfigError(
                "--finder and --subject do not look for faces. Choose a face with --driving-box."
            )
        crop = True
    crops_faces = not follows_face and (face_model is not None or (crop and is_face_model))
    if (follows_face or has_follower) and face_model is not None:
        raise ConfigError(f"{ref} has its own face finder. Leave out --face-model.")
    chooses_subject = finds_subject(model) and not crop
    if driving_box is not None and not (follows_face or crops_faces or chooses_subject):
        raise ConfigError(
            "--driving-box chooses a face, for a portrait model or for --crop with a model of "
            "VoxCeleb, or a person for factorized-people. Leave it out."
        )
    drawing = Drawing(model, ref, None if follows_face or crops_faces else box)
    if layer != "render":
        drawing.require_own_size("--layer")
    check_layer(layer, renders.layer_names)
    if chooses_subject:
        driving_box = driving_box and to_crop(driving_box, "--driving-box")
        whole = Drawing(model, ref, driving_box)
    if is_relative:
        check_length(video, reference_frame or 0, follows_face)
    shots = find_shots(video.iter_readable())

    if crops_faces:
        face_finder, *_ = _load_fast(face_model or DEFAULT_FACE_MODEL, device)
        faces = FacePair(face_finder, picture, video, shots, box, driving_box, reference_frame)
        iter_crops = partial(_iter_crops, model, video, faces.find_driving_windows())
        inputs = _Inputs(drawing.canvas(faces.crop_picture()), iter_crops)
    else:
        follows = crop and not follows_face  # a portrait follows its face in any case
        windows = (
            SubjectWindows(video, Cropping.of_model(model, finder, subject)) if follows else None
        )
        if windows and (crops_picture or finder or subject) and box is None:
            canvas = drawing.narrow(windows.find(picture))
        elif crops_only_picture:
            alone = SubjectWindows(still, Cropping.of_model(model))
            canvas = drawing.narrow(alone.canvas(0, picture))
        else:
            canvas = drawing.canvas(picture)
        own_size = renders.driver is not None and renders.working_size is not None
        inputs = _Inputs(canvas, partial(_iter_seen, whole, video, windows, own_size), windows)
    first_frame, first_seen = next(inputs.iter_pairs())
    if finds_subject(model):
        pose = drawing.find_subject(inputs.canvas.region, f"'{still.path}'")
        _check_has_subject(whole, inputs, video.path)
        if has_follower:  # so that the picture is not searched again
            renders.renderer = partial(model.renderer, source_pose=pose)  # type: ignore[method-assign]
    elif crop or crops_faces or crops_only_picture:
        warn_if_unusual(model, [inputs.canvas.region], str(still.path))
        warn_if_unusual(model, [first_seen], str(video.path))
    else:
        drawing.check([picture], still.path)
        whole.check([first_frame], video.path)

    face_drivers: deque[ClipDriver] = deque(maxlen=1)  # the last one has counted all problems
    if not is_relative:
        references = [ShotReference(shot.start, None) for shot in shots]
    elif follows_face:
        faces = FacePair(model, picture, video, shots, box, driving_box, reference_frame)
        references = faces.find_references(prefer_first=not best_frame)
    else:
        if has_follower:
            compare = compare_heads(model, whole, pose, driving_box)
        else:
            source_image = fit_image(inputs.canvas.region, model.preprocess.image_size)[0]
            compare = compare_landmarks(model, drawing, source_image, batch_size)
        references = find_references(
            shots,
            ShotReader(inputs.iter_seen, shots),
            compare,
            reference_frame,
            not best_frame,
            has_follower,
        )
    # A shot without the subject keeps the previous shot's driver, which reports the subject as
    # lost.
    runs = divide(shots[-1].stop, [each.start for each in references])

    def iter_shot_outputs() -> Iterator[tuple[Image, Outputs, int]]:
        pairs = inputs.iter_pairs()
        reader = ShotReader(inputs.iter_pairs, runs)
        for run, (_, number, found) in zip(runs, references):
            frame, initial = (None, None) if number is None else next(reader.read([number]))
            if follows_face:
                assert frame is not None
                driver = model.make_face_driver(
                    drawing.to_tensor([picture]), faces.face, drawing.to_tensor([frame]), found
                )
                if face_drivers:
                    driver.count_after(face_drivers[0])
                face_drivers.append(driver)
                renders.driver = lambda source, initial, adapt_scale: face_drivers[0]
            elif has_follower:
                renders.driver = partial(
                    model.driver, source_pose=pose, box=driving_box, initial_pose=found
                )
            own = pairs if run is runs[-1] else islice(pairs, len(run))
            yield from iter_outputs(
                renders, drawing, inputs.canvas, own, initial, batch_size, adapt_scale
            )

    beside = whole if side_by_side else None
    outputs = track_progress(iter_shot_outputs(), video.expected_length, str(out or "drawing"))
    numbers = (each.number for run, each in zip(runs, references) for _ in run)
    frames = compose_frames(inputs.canvas, inputs.windows, outputs, layer, numbers, beside)
    start = references[0].number if reference_frame is None else reference_frame
    best = start if best_frame else None
    result = deliver(frames, video, video.fps, out, paths, precision, start, best)
    if isinstance(result, AnimationResult) and face_drivers:
        problems = face_drivers[0].problems
        return replace(result, lost_frames=problems[LOST], limited_frames=problems[LIMITED])
    return result


def _limit_batch(batch_size: int, *images: Image | None) -> int:
    pixels = max(image[..., 0].size for image in images if image is not None)
    return min(batch_size, max(MAX_BATCH_PIXELS // pixels, 1))


def _load_fast(model: Model | PathLike, device: str | None) -> tuple[Model, str, str]:
    """Return a model whose backbones run in the device's precision, its name and that precision."""
    model, name = load_for_drawing(model, device)
    plan = choose_precision(model, next(model.parameters()).device)
    return plan.model, name, plan.precision


def _open_picture(source: Source, background: Colour | None) -> Recording:
    """Open the picture that is animated; raise ValueError if there are several."""
    if is_stored(source):
        raise ValueError(f"the source holds poses. {PICTURE_FIRST}")
    if is_path(source):
        path = Path(cast(PathLike, source))
        if path.suffix.lower() in set(VIDEO_SUFFIXES) - {".gif"}:
            raise ValueError(f"'{path}' is a video. {PICTURE_FIRST}")
        return Recording(path, [path], background=background, as_displayed=True)
    still = open_clip(source, background, "source")
    if still.expected_length > 1:
        raise ValueError("the source has several pictures. Give one, and then the driving video.")
    return still


def _check_has_subject(drawing: Drawing, inputs: _Inputs, path: Path) -> None:
    """Raise ValueError unless the model finds its subject in some frame of the driving video."""
    errors = []
    for _, seen in islice(inputs.iter_pairs(), None, None, SEARCH_STEP):
        try:
            drawing.find_subject(seen, f"'{path}'")
        except ValueError as error:
            errors = [error]
        else:
            return
    raise errors[0]


def _iter_crops(
    model: Any, video: Recording, windows: Mapping[int, Crop]
) -> Iterator[tuple[Image, Image]]:
    """Yield a crop of each driving frame, and the model input made from it.

    ``windows`` maps a frame number to the crop used from that frame on. The first crop also applies
    to all earlier frames.
    """
    starts = list(windows)
    for number, frame in enumerate(iter_same_size(video)):
        window = windows[starts[max(bisect_right(starts, number) - 1, 0)]]
        crop = Canvas(frame, window, cv2.BORDER_REPLICATE).region
        yield crop, model.preprocess.fitted(crop)[0]


def _iter_seen(
    drawing: Drawing, video: Recording, windows: SubjectWindows | None, own_size: bool
) -> Iterator[tuple[Image, Image]]:
    """Yield each driving frame, and what the model sees of it."""
    keeps_size = own_size and windows is None
    for number, frame in enumerate(iter_same_size(video) if keeps_size else video.iter_readable()):
        if keeps_size:
            yield frame, drawing.canvas(frame).region
        elif windows is None:
            yield frame, drawing.preprocess.fitted(frame)[0]
        else:
            yield frame, windows.cut(number, frame, drawing.preprocess.image_size)


def iter_outputs(
    model: Renders,
    drawing: Drawing,
    canvas: Canvas,
    frames: Iterable[tuple[Image, Image]],
    initial: Image | None,
    batch_size: int,
    adapt_scale: bool = False,
) -> Iterator[tuple[Image, Outputs, int]]:
    """Render the window of a canvas in the pose of each driving frame.

    Args:
        model, drawing, canvas: the renderer, its input handling, and the source picture.
        frames: each driving frame, and the model input made from it.
        initial: the model input of the reference frame; None copies the driving poses.
        batch_size: the most frames at a time; fewer if they are large.
        adapt_scale: see :func:`animate`.

    Yields:
        The driving frame, the outputs of its batch, and its row in them.
    """
    source = drawing.to_tensor([canvas.region])
    start = None if initial is None else drawing.to_tensor([initial])
    draw = start_animation(model, source, start, adapt_scale)
    for batch in batched(frames, _limit_batch(batch_size, canvas.region, initial), strict=False):
        outputs = draw(drawing.to_tensor([seen for _, seen in batch]))
        for row, (frame, _) in enumerate(batch):
            yield frame, outputs, row
