"""Warn where the found subject may not be the one that the user chose or the model learned."""

from collections.abc import Sequence

import numpy as np

from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from registry.findings import Finding
from registry.subject_selection import Selection
from registry.subjects import UNKNOWN, SubjectTrack
from zoo.tracking.finders.motion.crop_notes import format_frames

MIN_LOST_SECONDS = 0.3  # in total; a shorter loss is within the interval between two keyframes
CHOOSE_HINT = (
    "Choose the subject with --subject NUMBER, or with --subject LEFT,TOP,WIDTH,HEIGHT@FRAME."
)


def describe_lost(tracks: Sequence[SubjectTrack], recording: Recording) -> list[Finding]:
    """Return a warning for each chosen subject that is not found in some frames."""
    selection = recording.selection
    if not (selection and tracks) or analyze(recording).camera.takes_photographs:
        return []
    numbers = {track.subject for track in tracks}
    if selection.takes_all:  # clips without a number are of nobody in particular
        numbers.discard(0)
    findings = []
    for number in sorted(numbers):
        is_lost = np.ones(recording.num_frames, bool)
        is_lost[list(analyze(recording).blank_frames)] = False
        for track in (each for each in tracks if each.subject == number):
            is_lost[track.start : track.frames.stop] = False
        if is_lost.sum() > MIN_LOST_SECONDS * recording.fps:
            message = (
                "{name} is not found in {places}. If it is visible there, give a box around it in "
                "each part where it is: --subject {form}."
            )
            is_alone = len(numbers) == 1
            values = {
                "name": "the chosen subject" if is_alone else f"subject {number}",
                "places": format_frames(np.flatnonzero(is_lost)),
                "form": f"{'' if is_alone else f'{number}='}LEFT,TOP,WIDTH,HEIGHT@FRAME",
            }
            findings.append(Finding("chosen_subject_lost", message, "warning", **values))
    return findings


def describe_unlearned(tracks: Sequence[SubjectTrack], selection: Selection) -> list[Finding]:
    """Return a warning if the tracks' class differs from the learned one, or is unknown."""
    if selection:
        return []
    learned = selection.learned_labels
    if learned and (others := [track for track in tracks if track.label not in learned]):
        message = (
            "the model has learned a subject that the detector takes for {learned}, but it takes "
            "the one in {places} for {taken}. {subject_hint}"
        )
        values = {
            "learned": _name_classes(learned),
            "taken": _name_classes([track.label for track in others]),
            "places": format_frames(sorted({t for track in others for t in track.frames})),
        }
        return [
            Finding("unlearned_subject", message, "warning", subject_hint=CHOOSE_HINT, **values)
        ]
    if selection.learned_choice and any(track.label == UNKNOWN for track in tracks):
        return [describe_unclear_choice(selection, "no class tells which one that is here")]
    return []


def describe_unclear_choice(selection: Selection, reason: str) -> Finding:
    """Return a warning that the subject which a model has learned cannot be told from others."""
    message = (
        "the model has learned a subject that was chosen as '{choice}', and {reason}, so another "
        "may be taken. {subject_hint}"
    )
    choice = selection.learned_choice
    return Finding(
        "unclear_subject", message, choice=choice, reason=reason, subject_hint=CHOOSE_HINT
    )


def _name_classes(labels: Sequence[str]) -> str:
    """Return words such as "'dog' or none of its classes"."""
    names = ("none of its classes" if each == UNKNOWN else f"'{each}'" for each in labels)
    return " or ".join(sorted(set(names)))
