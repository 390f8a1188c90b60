"""Tell the user in which frames an automatic crop is disturbed or unsure."""

from collections.abc import Collection, Iterable, Sequence

import numpy as np

from components.data.motion.lighting import MIN_GAIN
from registry.findings import Finding

MAX_LISTED_RANGES = 4
MIN_REPORTED_GAIN = 1.25  # ratio of the brightest to the darkest frame
LABELS_HINT = (
    "With a few labels, `fit` learns a detector instead: run `prepare video` with "
    "--set autocrop=false, then `annotate` and `fit`."
)
FEATURES_HINT = "For such a recording, try --finder features."
WHOLE_MASKS_HINT = "For whole ones, add --subject X,Y or --finder features."
MOVING_CAMERA_NOTE = Finding(
    "unreliable_motion",
    "with a moving camera, motion alone often misses the subject. " + FEATURES_HINT,
    "info",
)
NOTHING_MOVES = Finding("nothing_moves", "nothing moves in it, so the whole image is used.", "info")
UNSTEADY_NOTE = Finding(
    "unsteady_image",
    "much of the image changes, as when the camera moves or the subject is very close, so the "
    "whole image is used. " + FEATURES_HINT,
    "info",
)


def format_frames(frames: Iterable[int]) -> str:
    """Return frame numbers as "frames 3-7, 12", with at most `MAX_LISTED_RANGES` ranges."""
    numbers = np.unique(list(frames))
    runs = np.split(numbers, np.flatnonzero(np.diff(numbers) > 1) + 1)
    listed = runs[:MAX_LISTED_RANGES]
    text = ", ".join(f"{run[0]}-{run[-1]}" if len(run) > 1 else f"{run[0]}" for run in listed)
    if num_more := len(numbers) - sum(map(len, listed)):
        text += f" and {num_more} more"
    return f"frame{'s' if len(numbers) > 1 else ''} {text}"


def describe_disturbances(
    gains: Sequence[float], intruded: Collection[int], unsure: Collection[int]
) -> list[str]:
    """Return notes on changes of light, on intruders and on doubtful crops.

    Args:
        gains: the brightness of each frame, relative to the background.
        intruded: frames in which something reaches into the image.
        unsure: frames in which the crop may miss its subject.
    """
    notes: list[str] = []
    lit = [gain for gain in gains if gain >= MIN_GAIN]
    if lit and max(lit) > MIN_REPORTED_GAIN * min(lit):
        message = (
            "the light changes, down to {percent:.0f} % of its brightest. The crop allows for "
            "that, but methods that learn a background expect steady light."
        )
        notes.append(Finding("changing_light", message, "info", percent=100 * min(lit) / max(lit)))
    if dark := [t for t, gain in enumerate(gains) if gain < MIN_GAIN]:
        message = "it is too dark to find a subject in {frames}."
        notes.append(Finding("dark_frames", message, "info", frames=format_frames(dark)))
    if intruded:
        message = (
            "something at the edge of the image, such as a hand or a shadow, is ignored in "
            "{frames}."
        )
        notes.append(Finding("intruder", message, "info", frames=format_frames(intruded)))
    if unsure:
        message = (
            "the crop is unsure in {frames}, where the subject is hidden or seems to jump. Check "
            "them."
        )
        notes.append(Finding("unsure_crop", message, "info", frames=format_frames(unsure)))
    return notes
