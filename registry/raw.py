"""The clips and metadata that dataset readers provide to ``keypoint-zoo prepare``."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from registry.subjects import Mask
from registry.type_aliases import Array


@dataclass(frozen=True, eq=False)
class RawClip:
    """T frames that belong together, with J keypoints each, before they are cropped and resized.

    Shapes: boxes (T, 4) left, top, width and height, in original pixels, of each frame's
        crop; outside the image, its border is replicated;
        xy (T, J, 2) original pixels (x, y), centres at integers, NaN where missing;
        visible (T, J) COCO's flags: 0 missing, 1 placed but occluded, 2 visible.

    Args:
        name: unique in the dataset, and matched by clip patterns: ``S11/greeting/cam1``.
        images: called in another process, so it must be picklable, such as a functools.partial;
            yields for each frame the image (H, W, 3) uint8 RGB or the error that occurred. None
            for poses without images, which need ``boxes`` and ``xy``.
        split: the dataset split: "train", "test", "prior" ...
        identity: the person, animal or object shown, if known.
        file: the original file or folder of the frames.
        frames: names of the frames; their numbers if empty. The number of frames is that of
            ``frames`` or of ``boxes`` if given, else of what ``images`` yields.
        boxes: see Shapes; the whole image if None.
        xy: see Shapes; None if nothing is annotated.
        visible: see Shapes; all visible if None.
        scene: the static background of the whole camera view, (h, w, 3) uint8 RGB, possibly
            downscaled; None if unknown.
        subject_masks: the subject finder's mask for each frame; empty if there are none.
        camera_steps: (T, 3, 3) homographies that map the background from frame t - 1 to frame t, in
            original pixels; NaN where unknown. None for a static camera.
        finding: the subject finder's report on the clip, as plain data; None without a finder.
    """

    name: str
    images: Callable[[], Iterable[Array | Exception]] | None
    split: str = "train"
    identity: str = ""
    file: str = ""
    frames: Sequence[str] = ()
    boxes: Array | None = None
    xy: Array | None = None
    visible: Array | None = None
    scene: Array | None = None
    subject_masks: Sequence[Mask | None] = ()
    camera_steps: Array | None = None
    finding: Mapping[str, Any] | None = None


@dataclass(frozen=True)
class About:
    """Metadata of a dataset, for ``keypoint-zoo prepare --list`` and ``keypoint-zoo check-data``.

    Args:
        title: the dataset's common name.
        origin: where to request or download it.
        licence: terms of use in a few words.
        size: of the download, such as "7 GB"; empty if unknown.
        layout: what the folder of ``--raw`` must contain.
        counts: clips and frames by split, {"train": (9, 1000)}; 0 where a number is not certain.
    """

    title: str
    origin: str
    licence: str
    layout: str
    size: str = ""
    counts: dict[str, tuple[int, int]] | None = None

    def not_found(self, problem: str, folder: str = "") -> FileNotFoundError:
        """Return the error for missing files: where to get the set, and which folder to give."""
        advice = f", and give the folder {folder}" if folder else ""
        return FileNotFoundError(f"{problem}. Get the set from {self.origin}{advice}.")
