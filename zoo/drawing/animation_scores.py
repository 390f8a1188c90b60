"""Score an animation against the clip that it should equal, beside the unmoved picture."""

from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor

from components.data.media.recording import Recording
from registry.evaluation.results_table import store_notes
from registry.findings import Finding
from registry.runtime.progress import track_progress
from registry.wording import format_count
from zoo.drawing.clip_files import open_clip
from zoo.drawing.display_aspect import Image, resize
from zoo.tracking.parts.metrics.keypoint_distance import KeypointDistance

DEFAULT_JUDGE = "named-person-v2"
BASELINE = "unmoved picture"
UNAVAILABLE = "AED and FID are unavailable, since no network for them comes with the library."
RESIZED = "'{path}' has {size[0]} x {size[1]} pixels, and is resized to the size of the clip."
NO_FRAME = (
    "'{path}' is no frame of '{clip}', so the animation cannot equal that clip, and these scores "
    "mean little. Animate one of its frames."
)
MAX_SQUEEZE = 0.05  # of the aspect ratio; a video may have lost a row to its encoder
MAX_FRAME_L1 = 0.03  # of a picture that differs from a frame only by its compression
SCORES = (  # protocol, unit, definition
    ("l1", "", "mean absolute difference of the colours, which range from 0 to 1"),
    ("akd", "px", "mean error of the coordinates that {judge} finds; a miss counts height / 4"),
    ("mkr", "", "share of the points that {judge} finds in the clip, but not in the result"),
)


def score_animation(
    result: Path, clip: Path, picture: Path | None = None, judge: str = DEFAULT_JUDGE
) -> list[dict[str, Any]]:
    """Return a row each for L1, the average keypoint distance and the missing keypoint rate.

    Args:
        result, clip: videos, GIFs or folders of images, with the same number of frames.
        picture: the image that was animated; by default, the first frame of the clip.
        judge: a model of named points, as for ``zoo.load``.

    Raises:
        OSError, ValueError: a file cannot be read, the lengths or the shapes differ, or the judge
            finds no point in the clip.
        ZooError, ConfigError: the judge does not exist, or has no named points.

    Source: fomm sec 4; lee table 1
    """
    opened = {path: open_clip(path) for path in dict.fromkeys((clip, result, picture or clip))}
    firsts = {path: next(each.iter_readable()) for path, each in opened.items()}
    first = firsts[clip]
    for path, image in firsts.items():
        _check_shape(path, image, clip, first)
    notes = [
        Finding("resized_animation", RESIZED, "note", path=path, size=image.shape[1::-1])
        for path, image in firsts.items()
        if image.shape != first.shape
    ]
    length = _count_frames(opened[result], opened[clip])
    distance, unmoved = KeypointDistance(judge=judge), _to_tensor(firsts[picture or clip], first)
    table = []
    pairs = zip(opened[result].iter_readable(), opened[clip].iter_readable())
    for pair in track_progress(pairs, length, f"judging with {judge}", "frames"):
        drawn, true = (_to_tensor(frame, first) for frame in pair)
        images = torch.cat((drawn, unmoved))
        difference, _, missing = distance.compare(images, true.expand_as(images)).T
        table.append(np.stack(((images - true).abs().mean(dim=(1, 2, 3)), difference, missing)))

    values = np.ma.masked_invalid(table)  # (T, scores, the result and the baseline)
    if not values[:, -1].count():
        raise ValueError(
            f"{judge} finds no point in '{clip}'. Give --judge a model of its subject, such as "
            "keypointgan-faces for faces or named-rodent-v2 for mice."
        )
    if values[:, 0, 1].min() > MAX_FRAME_L1:
        notes.append(Finding("picture_is_no_frame", NO_FRAME, path=picture, clip=clip))
    means, counts = values.mean(axis=0).filled(np.nan).tolist(), values[..., 0].count(axis=0)
    return [
        {
            "protocol": protocol,
            "metric": protocol,
            "unit": unit,
            "value": value,
            "higher_is_better": False,
            "n": int(count),
            "baselines": {BASELINE: baseline},
            "definition": definition.format(judge=judge),
            "judge": judge,
            "left_out": [UNAVAILABLE],
            "warnings": [],
            **store_notes(notes),
        }
        for (protocol, unit, definition), (value, baseline), count in zip(SCORES, means, counts)
    ]


def _check_shape(path: Path, image: Image, clip: Path, frame: Image) -> None:
    """Refuse what would have to be squeezed, since its pixels then mean other places."""
    (height, width), (true_height, true_width) = image.shape[:2], frame.shape[:2]
    if abs(np.log(width / height * true_height / true_width)) > MAX_SQUEEZE:
        raise ValueError(
            f"'{path}' has {width} x {height} pixels and '{clip}' has {true_width} x "
            f"{true_height}, so they cannot be compared. Animate a whole frame of the clip, "
            "without --side-by-side."
        )


def _count_frames(result: Recording, clip: Recording) -> int:
    """Return the length of both, before any time is spent on judging."""
    own, true = (sum(1 for _ in each.iter_readable()) for each in (result, clip))
    if own != true:
        raise ValueError(
            f"'{result.path}' has {format_count(own, 'frame')}, but '{clip.path}' has {true}. "
            "Give the clip that drove the animation, since they are compared frame by frame."
        )
    return own


def _to_tensor(image: Image, like: Image) -> Tensor:
    """Return an image as (1, 3, H, W) in [0, 1], at the size of another."""
    if image.shape != like.shape:
        image = resize(image, like.shape[1::-1])
    return torch.tensor(image).movedim(-1, 0)[None] / 255
