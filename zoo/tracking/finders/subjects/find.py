"""Run a subject finder on a recording, and validate and complete its result, for all commands."""

import contextlib
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import count, pairwise, repeat
from typing import Any

import numpy as np

from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from components.data.motion.windows import (
    draw_mask,
    follow_boxes,
    share_inside,
    window_around,
)
from registry.errors import advise_on_missing_weights, did_you_mean
from registry.findings import Finding
from registry.protocols import SubjectFinder
from registry.roles import DETECTORS
from registry.subject_selection import Selection
from registry.subjects import (
    FILE_FINDER,
    POINTING_HINT,
    Box,
    Camera,
    Mask,
    Prompt,
    Subjects,
    SubjectTrack,
)
from registry.type_aliases import Array
from zoo.tracking.finders.motion.crop_notes import format_frames
from zoo.tracking.finders.subjects.choice_checks import describe_lost, describe_unlearned

BOX_HINT = (
    "Try a box around it in a frame where it is large and stands apart: "
    "--subject LEFT,TOP,WIDTH,HEIGHT@FRAME."
)
WITHOUT_DOWNLOAD = (
    "`keypoint-zoo doctor` prints that line for each network that is missing. No download is "
    "needed for whole frames, or for --finder motion, which finds what moves before a still camera."
)
ONLY_ONE = Finding(
    "only_one_subject",
    "--subject all has found only one subject at a time; several that stay close may count as one. "
    "To part them, give --finder tracked, and --subject LEFT,TOP,WIDTH,HEIGHT@FRAME for each.",
)
PROMPT_TOLERANCE = 0.1  # of a subject's length, by which a point may lie beside its mask
MIN_PROMPT_SHARE = 0.1  # of the user's box, which the subject must fill
MIN_SHARE_IN_BOX = 0.6  # of the subject's box, which must lie within the user's
MIN_FILL = 0.35  # of the user's box, which must lie within the subject's
PROMPT_SIZE = (32, 32)  # pixels at which a mask is compared with a point or a box
MIN_REPORTED_ABSENCE = 0.02  # of the frames


@contextlib.contextmanager
def open_search(recording: Recording, **options: Any) -> Iterator[Recording]:
    """Provide a recording for `find_subjects`: analyzed, and with these `SearchOptions`.

    The temporary file of its downscaled frames is deleted on exit.

    Raises:
        ValueError: a prompt lies outside its frame, or after the last frame.
    """
    recording = recording.with_search(**options)
    prompts = recording.selection.all_prompts
    _check_inside(prompts, recording)  # first, since the analysis reads all frames
    with contextlib.closing(analyze(recording)):
        last = max((prompt.frame for prompt in prompts), default=0)
        if 0 < recording.num_frames <= last:
            raise ValueError(
                f"the subject is given in frame {last}, but the last frame is "
                f"{recording.num_frames - 1}. Frames count from 0."
            )
        yield recording


def _check_inside(prompts: Sequence[Prompt], recording: Recording) -> None:
    if not prompts or (first := next(iter(recording), None)) is None:
        return
    for prompt in prompts:
        height, width = first.shape[:2]
        if recording.is_images:  # which may differ in size
            with contextlib.suppress(OSError, IndexError):  # both are reported later
                width, height = recording.size_of(prompt.frame)
        x, y = prompt.center
        if not (0 <= x < width and 0 <= y < height):
            raise ValueError(
                f"the subject is given at ({x:g}, {y:g}), outside the frame of {width} x {height} "
                "pixels. Count x from the left and y from the top."
            )


def find_subjects(finder: SubjectFinder, recording: Recording) -> Subjects:
    """Return the subjects in a recording from `open_search`, with their crops and all notes.

    Raises:
        ValueError: the finder takes no prompt or not that class, does not suit the recording, or
            gives wrong shapes.
        MissingWeightsError: the recording needs a network that cannot be downloaded.
    """
    if not recording.num_frames:
        return Subjects()
    name = finder_name(finder)
    follows_prompt = getattr(finder, "follows_prompt", False)
    if recording.prompt is not None and name == FILE_FINDER:
        raise ValueError("your masks say where the subjects are. Give each --subject as a number.")
    if recording.prompt is not None and not follows_prompt:
        raise ValueError(f"{name} cannot be told the subject. Add --finder tracked instead.")
    check_classes(finder, recording.selection)
    with advise_on_missing_weights(WITHOUT_DOWNLOAD):
        found = find_selected(finder, recording)
    tracks = [_complete(track, recording, name) for track in found.tracks]
    notes = [*describe_camera(analyze(recording).camera), *found.notes]
    notes += describe_unlearned(tracks, recording.selection)
    if name != FILE_FINDER:
        notes += describe_lost(tracks, recording)
    if recording.selection.takes_all and name != FILE_FINDER and _has_one_subject(found):
        notes.append(ONLY_ONE)
    for number, prompts in recording.selection.prompts.items():
        own = [track for track in tracks if track.subject in (0, number)]
        doubts = filter(None, (_doubt_prompt(own, prompt) for prompt in prompts))
        found = replace(found, doubt=next(doubts, found.doubt))
    if found.doubt:
        hint = f" {POINTING_HINT}" if follows_prompt else ""
        if recording.prompt is not None:
            hint = f" {BOX_HINT}"
        message = "the subject is uncertain: {doubt}.{subject_hint}"
        notes.append(Finding("uncertain_subject", message, doubt=found.doubt, subject_hint=hint))
    choice = recording.selection.choice
    return replace(found, tracks=tracks, notes=notes, finder=found.finder or name, choice=choice)


def check_classes(finder: SubjectFinder, selection: Selection) -> None:
    """Raise ValueError if a selection names a class that is not among the finder's ``classes``."""
    follows_selection = getattr(finder, "follows_selection", False) is True
    classes = getattr(finder, "classes", ()) if follows_selection else ()
    name = finder_name(finder)
    for label in selection.labels:
        if name == FILE_FINDER:
            raise ValueError("your masks have no classes. Give each --subject as a number.")
        if not classes:
            raise ValueError(
                f"{name} knows no classes, so it cannot look for '{label}'. Add --finder tracked."
            )
        if label not in classes:
            raise ValueError(
                f"{name} knows no class '{label}'.{did_you_mean(label, classes)} For any other "
                "subject, give a box around it: --subject LEFT,TOP,WIDTH,HEIGHT@FRAME."
            )


def find_selected(finder: SubjectFinder, recording: Recording) -> Subjects:
    """Return the subjects that the user has selected, also with a finder that takes one prompt."""
    selection = recording.selection
    if getattr(finder, "follows_selection", False) is True:
        return _ask(finder, recording)
    if len(selection.all_prompts) > 1:
        return _ask_for_each(finder, recording)
    return select_tracks(_ask(finder, recording), recording)


def select_tracks(found: Subjects, recording: Recording) -> Subjects:
    """Keep the tracks whose numbers the user has chosen; unnumbered ones count in their order."""
    selection = recording.selection
    if not selection.numbers or selection.takes_all:
        return found
    are_several = _overlap(found.tracks)
    places = count(1) if are_several else repeat(1)
    numbers = [track.subject or place for place, track in zip(places, found.tracks)]
    selection.check_numbers(numbers)
    tracks = [track for track, number in zip(found.tracks, numbers) if number in selection.numbers]
    absence = describe_absence(tracks, recording.num_frames, always=True) if are_several else []
    return replace(found, tracks=tracks, notes=[*found.notes, *absence])


def _overlap(tracks: Sequence[SubjectTrack]) -> bool:
    ordered = sorted(tracks, key=lambda track: track.start)
    return any(earlier.frames.stop > later.start for earlier, later in pairwise(ordered))


def _has_one_subject(found: Subjects) -> bool:
    numbers = {track.subject for track in found.tracks}
    numbers |= {candidate.number for candidate in found.candidates}
    return bool(found.tracks) and len(numbers) == 1 and not _overlap(found.tracks)


def _ask(finder: SubjectFinder, recording: Recording) -> Subjects:
    found = finder.find(recording)
    if not isinstance(found, Subjects):
        raise ValueError(f"{finder_name(finder)} must return Subjects, not {type(found).__name__}.")
    return found


def _ask_for_each(finder: SubjectFinder, recording: Recording) -> Subjects:
    tracks: list[SubjectTrack] = []
    notes: list[str] = []
    doubt = ""
    for number, (*others, prompt) in recording.selection.prompts.items():
        found = _ask(finder, recording.with_search(selection=Selection({1: [prompt]})))
        tracks += [replace(track, subject=number) for track in found.tracks]
        notes += found.notes
        doubt = doubt or found.doubt
        if others:
            message = "{finder} takes only the last place of subject {number}; tracked takes all."
            name = finder_name(finder)
            notes.append(Finding("unused_prompt", message, finder=name, number=number))
    return replace(found, tracks=tracks, notes=list(dict.fromkeys(notes)), doubt=doubt)


def _doubt_prompt(tracks: list[SubjectTrack], prompt: Prompt) -> str:
    """Return how the found subject contradicts a prompt; an empty string if it does not."""
    what = f"what was found in frame {prompt.frame}"
    track = next((each for each in tracks if _meets_prompt([each], prompt)), None)
    if track is None:
        return f"{what} is not where you pointed"
    if prompt.is_point:
        return ""
    box = track.boxes[prompt.frame - track.start].tolist()
    if share_inside(box, prompt.box) < MIN_SHARE_IN_BOX:
        return f"{what} reaches far beyond your box"
    return f"{what} fills little of your box" if share_inside(prompt.box, box) < MIN_FILL else ""


def locate_subject(
    finder: SubjectFinder, found: Subjects, picture: Array, labels: Sequence[str] = ()
) -> Box | None:
    """Return the subject's box in a picture (H, W, 3), given the subjects ``found`` in a video.

    A subject of one of the classes in `labels` is preferred.
    """
    if found.locate is not None:
        return found.locate(picture)
    # The finders among which one such as detectors/auto chooses.
    candidates = getattr(finder, "candidates", ())
    finder = next((each for each in candidates if finder_name(each) == found.finder), finder)
    selection = Selection(learned_labels=tuple(labels))
    with open_search(Recording.of_images([picture], fps=1.0), selection=selection) as recording:
        tracks = find_subjects(finder, recording).tracks
    return tuple(tracks[0].boxes[0].tolist()) if tracks else None


def finder_config(finder: str | Mapping[str, Any]) -> dict[str, Any]:
    """Return a finder's config, given a config or a name; ``detectors/`` may be left out."""
    if isinstance(finder, Mapping):
        return dict(finder)
    name = str(finder)
    is_complete = name.startswith(f"{DETECTORS.name}/") or name in DETECTORS.module_dict
    return {"type": name if is_complete else f"{DETECTORS.name}/{name}"}


def finder_name(finder: SubjectFinder) -> str:
    """Return the name under which a finder's class is registered, or else that of the class."""
    names = (name for name, cls in DETECTORS.module_dict.items() if cls is type(finder))
    return str(next(names, type(finder).__name__))


def describe_camera(camera: Camera) -> list[str]:
    """Return notes on a camera that moves, and on cuts."""
    if camera.takes_photographs:
        return []
    notes: list[str] = []
    if camera.moves:
        message = "the camera moves, so the recording has no static background."
        notes.append(Finding("moving_camera", message, "info"))
    if camera.cuts:
        message = "a new shot begins at {frames}."
        notes.append(Finding("cuts", message, "info", frames=format_frames(camera.cuts)))
    return notes


def describe_absence(
    tracks: Sequence[SubjectTrack], num_frames: int, always: bool, skipped: Collection[int] = ()
) -> list[str]:
    """Return a note on the frames that no track covers; if they are few, only with `always`.

    It leaves out the `skipped` frames, in which no subject was looked for.
    """
    is_left_out = np.ones(num_frames, bool)
    is_left_out[list(skipped)] = False
    for track in tracks:
        is_left_out[track.start : track.frames.stop] = False
    share = is_left_out.mean()
    if share <= (0 if always else MIN_REPORTED_ABSENCE):
        return []
    message = "no subject is visible in {percent:.2g} % of the frames; they are left out: {frames}."
    return [
        Finding(
            "absent_subject",
            message,
            "info",
            percent=100 * share,
            frames=format_frames(np.flatnonzero(is_left_out)),
        )
    ]


def _meets_prompt(tracks: list[SubjectTrack], prompt: Prompt) -> bool:
    """Return whether a subject lies at the user's point, or fills some of their box."""
    for track in tracks:
        t = prompt.frame - track.start
        if prompt.frame not in track.frames or not np.isfinite(track.boxes[t]).all():
            continue
        box = tuple(track.boxes[t].tolist())
        mask = (track.masks[t] if track.masks else None) or Mask(np.ones(PROMPT_SIZE), box)
        window = prompt.box
        min_share = MIN_PROMPT_SHARE
        if prompt.is_point:
            side = max(2 * PROMPT_TOLERANCE * max(box[2:]), 1)
            window = window_around(prompt.center, (side, side))
            min_share = 0.0
        if draw_mask(mask, window, PROMPT_SIZE).mean() > min_share:
            return True
    return False


def _complete(track: SubjectTrack, recording: Recording, name: str) -> SubjectTrack:
    boxes = np.asarray(track.boxes, np.float64)
    if boxes.ndim != 2 or boxes.shape[1] != 4 or not np.isfinite(boxes).all(axis=1).any():
        raise ValueError(f"{name}: the boxes of a track must be (T, 4), and not all NaN.")
    if track.start < 0 or track.frames.stop > recording.num_frames:
        raise ValueError(
            f"{name}: a track has the frames {track.start} to {track.frames.stop - 1}, but the "
            f"recording has {recording.num_frames}."
        )
    if len(track.masks) not in (0, len(boxes)):
        raise ValueError(f"{name}: a track has {len(track.masks)} masks for {len(boxes)} boxes.")
    if track.crops is None:
        # Photographs are unrelated, so their crops are not smoothed over time.
        fps = 0.0 if analyze(recording).camera.takes_photographs else recording.fps
        crops = follow_boxes(boxes, fps, recording.search.crop_scale)
    else:
        crops = np.asarray(track.crops, np.float64)
    if crops.shape != boxes.shape or not np.isfinite(crops).all():
        raise ValueError(f"{name}: the crops of a track must be finite, and (T, 4) as its boxes.")
    return replace(track, boxes=boxes, crops=crops)
