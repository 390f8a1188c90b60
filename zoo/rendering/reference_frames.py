"""Choose and check the frame of a driving video to which an animation is relative."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import batched, islice
from typing import Any

import numpy as np
import torch
from torch import Tensor

from components.data.media.recording import Recording
from components.ops.confidence import MIN_SCORE
from components.rendering.heads import crops
from components.rendering.heads.following import HeadFollower
from components.rendering.relative_motion import pose_distance
from registry.contract import Landmarks
from registry.findings import Finding
from registry.runtime.progress import write_line
from registry.wording import format_count
from zoo.rendering.display_aspect import Image
from zoo.rendering.drawing import Drawing


def check_length(video: Recording, reference_frame: int, is_portrait: bool) -> None:
    """Refuse a reference frame that a video lacks, and warn if it has no other."""
    if reference_frame < 0:
        raise ValueError(f"--reference-frame counts from 0, so it cannot be {reference_frame}.")
    count = sum(1 for _ in islice(video.iter_readable(), reference_frame + 2))
    if count <= reference_frame:
        raise ValueError(
            f"'{video.path}' has {format_count(count, 'frame')}, so --reference-frame must be "
            f"below that, not {reference_frame}."
        )
    if count == 1:
        way = "`keypoint-zoo swap`" if is_portrait else "--absolute"
        message = (
            "'{path}' is a single picture, which holds no motion, so nothing will move. Give a "
            "video, or copy its pose with {way}."
        )
        write_line(Finding("single_picture", message, path=video.path, way=way))


def _iter_batches(
    frames: Iterable[Image], size: int, device: torch.device
) -> Iterator[tuple[Sequence[Image], Tensor]]:
    """Yield the frames of each batch, and the batch (T, 3, H, W) in [0, 1]."""
    for batch in batched(frames, size, strict=False):
        images = torch.from_numpy(np.stack(batch)).to(device)
        yield batch, images.permute(0, 3, 1, 2).float() / 255


def nearest_frame(
    model: Any, source: Image, frames: Iterable[Image], batch_size: int
) -> tuple[int, Image]:
    """Return the index and the pixels of the frame whose landmarks are closest to the source's."""
    device = next(model.parameters()).device
    ((_, image),) = _iter_batches([source], 1, device)
    source_landmarks = model.predict(image).landmarks
    best: tuple[float, int, Image] | None = None  # distance, index, frame
    offset = 0
    for batch, images in _iter_batches(frames, batch_size, device):
        landmarks = model.predict(images).landmarks
        distances = pose_distance(landmarks, source_landmarks)
        if landmarks.score is not None:  # a frame in which nothing was found has no pose
            distances[(landmarks.score <= MIN_SCORE).all(dim=1)] = torch.inf
        row = int(distances.argmin())
        distance = float(distances[row])
        if best is None or distance < best[0]:
            best = distance, offset + row, batch[row]
        offset += len(batch)
    if best is None:
        raise ValueError("the driving video has no frames. Give another one.")
    return best[1:]


def find_reference_head(
    drawing: Drawing,
    follow: HeadFollower,
    frames: Iterable[Image],
    pose: Landmarks,
    number: int | None,
) -> tuple[int, Landmarks]:
    """Return a frame's number, and its pose of the followed head; by default, the nearest one.

    Raises:
        ValueError: that frame does not show the head.
    """
    poses = enumerate(follow(drawing.to_tensor([frame]))[0] for frame in frames)
    candidates = poses if number is None else islice(poses, number, number + 1)
    shown = [(index, found) for index, found in candidates if found is not None]
    if not shown:
        raise ValueError(f"the head is not found in frame {number}. Give another reference frame.")
    own = crops.to_crop(pose)
    return min(shown, key=lambda pair: float(pose_distance(crops.to_crop(pair[1]), own)))
