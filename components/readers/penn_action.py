"""Penn Action: sports videos as frames, with 13 joints and a box of the person."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import numpy as np

from components.data.formats.penn_300w import PENN_ACTION, read_penn_action_clip
from components.data.media.boxes import to_squares
from components.data.media.files import natural_sort_key
from components.data.media.frame_iterators import iter_images
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/penn_action")
class PennAction:
    """One clip per video; squares around the boxes of the release.

    Of each action's training videos, every other one is in the split "prior", so that the poses of
    a prior are never those of the training images; the rest are "train", the release's test videos
    "test". Joints that were not placed are missing, placed ones marked invisible are occluded.

    Args:
        raw: folder with frames/0001/000001.jpg and labels/0001.mat; without frames, only the
            poses are kept.
        actions: keep these actions only, such as "jumping_jacks"; all if empty.
        views: keep videos seen from "front", "back", "left" or "right" only; all if empty.

    Raises:
        FileNotFoundError: there are no labels.
        ValueError: no video passes the filters, or a label file is not one of Penn Action.

    Source: keypointgan sec 5.1
    Differs: the paper halves the videos of each action without saying how
    """

    about = About(
        title="Penn Action",
        origin="dreamdragon.github.io/PennAction",
        licence="none stated; cite Zhang, Zhu, Derpanis, ICCV 2013",
        size="3 GB",
        layout="frames/0001/000001.jpg ... and labels/0001.mat ...",
        counts={"": (2326, 163_841)},
    )
    keypoint_names = PENN_ACTION
    edges = (
        *((0, 1), (0, 2), (1, 2), (1, 3), (3, 5), (2, 4), (4, 6), (1, 7), (2, 8), (7, 8), (7, 9)),
        *((9, 11), (8, 10), (10, 12)),
    )
    flip_pairs = tuple((left, left + 1) for left in range(1, 13, 2))

    def __init__(
        self, *, raw: str, actions: tuple[str, ...] = (), views: tuple[str, ...] = ()
    ) -> None:
        folder = Path(raw, "labels") if Path(raw, "labels").is_dir() else Path(raw)
        self.labels = sorted(folder.glob("*.mat"), key=natural_sort_key)
        self.frames = Path(raw, "frames")
        self.actions, self.views = actions, views
        if not self.labels:
            raise FileNotFoundError(
                f"readers/penn_action: no labels/0001.mat in '{raw}'. Get Penn_Action.tar.gz from "
                f"{self.about.origin}."
            )

    def clips(self) -> Iterator[RawClip]:
        """Yield ``jumping_jacks/0623`` ..."""
        train_counts: Counter[str] = Counter()
        for label in self.labels:
            video = read_penn_action_clip(label)
            if self.actions and video.action not in self.actions:
                continue
            if self.views and video.view not in self.views:
                continue
            train_counts[video.action] += video.train
            is_prior = video.train and train_counts[video.action] % 2 == 0
            files = [self.frames / label.stem / f"{t + 1:06d}.jpg" for t in range(len(video.xy))]
            yield RawClip(
                name=f"{video.action}/{label.stem}",
                images=partial(iter_images, files) if self.frames.is_dir() else None,
                split="prior" if is_prior else "train" if video.train else "test",
                identity=label.stem,
                file=f"frames/{label.stem}",
                frames=[file.stem for file in files],
                boxes=to_squares(video.boxes),
                xy=np.where(video.visible[..., None] > 0, video.xy, np.nan),
                visible=video.visible,
            )
