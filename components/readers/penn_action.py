"""Penn Action: sports videos as frames, with 13 joints and a box of the person."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

import numpy as np

from components.data.formats.labels import (
    MISSING,
    OCCLUDED,
    VISIBLE,
)
from components.data.formats.mat_cdf import read_mat
from components.data.media.boxes import to_squares
from components.data.media.files import natural_sort_key
from components.data.media.frame_iterators import iter_images
from registry.raw import About, RawClip
from registry.roles import READERS

LIMB_JOINTS = ("shoulder", "elbow", "wrist", "hip", "knee", "ankle")
PENN_ACTION = ("head", *(f"{side}_{joint}" for joint in LIMB_JOINTS for side in ("left", "right")))


@READERS.register_module("readers/penn_action")
class PennAction:
    """One clip per video, in square crops around the boxes of the release.

    Each action's training videos alternate between the splits "train" and "prior", so that the
    poses of a prior are never those of the training images. The release's test videos are "test".
    Joints without a position count as missing; those with a position but marked invisible count as
    occluded.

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
        self.actions = actions
        self.views = views
        if not self.labels:
            raise FileNotFoundError(
                f"readers/penn_action: no labels/0001.mat in '{raw}'. Get Penn_Action.tar.gz from "
                f"{self.about.origin}."
            )

    def clips(self) -> Iterator[RawClip]:
        """Yield ``jumping_jacks/0623`` ..."""
        train_counts: Counter[str] = Counter()
        for label in self.labels:
            action, view, clip = self._read(label)
            if action not in (self.actions or [action]) or view not in (self.views or [view]):
                continue
            train_counts[action] += clip.split == "train"
            is_prior = clip.split == "train" and train_counts[action] % 2 == 0
            yield replace(clip, split="prior") if is_prior else clip

    def _read(self, label: Path) -> tuple[str, str, RawClip]:
        """Return the action, the view and the clip of a label file, whose pixels count from 1."""
        try:
            mat = read_mat(label)
            # some files store small unsigned integers, which would overflow below
            points = np.stack([mat["x"], mat["y"]], -1).astype(np.float64)
            is_visible = mat["visibility"].astype(bool)
            action = str(mat["action"][0])
            view = str(mat["pose"][0])
            corners = mat["bbox"].astype(np.float64).reshape(-1, 4) - 1
            is_train = int(mat["train"].astype(int).ravel()[0]) == 1
        except (KeyError, ValueError, IndexError, OSError) as error:
            raise ValueError(f"'{label}' is not a Penn Action label file ({error}).") from error
        placed = (points > 1).any(-1)  # the others are left in the top left corner
        visible = np.where(is_visible, VISIBLE, np.where(placed, OCCLUDED, MISSING))
        # some videos have fewer boxes than frames: repeat the last box
        corners = corners[np.minimum(np.arange(len(points)), len(corners) - 1)]
        files = [self.frames / label.stem / f"{t + 1:06d}.jpg" for t in range(len(points))]
        clip = RawClip(
            name=f"{action}/{label.stem}",
            images=partial(iter_images, files) if self.frames.is_dir() else None,
            split="train" if is_train else "test",
            identity=label.stem,
            file=f"frames/{label.stem}",
            frames=[file.stem for file in files],
            boxes=to_squares(np.hstack((corners[:, :2], corners[:, 2:] - corners[:, :2]))),
            xy=np.where(visible[..., None] > 0, points - 1, np.nan),
            visible=visible,
        )
        return action, view, clip
