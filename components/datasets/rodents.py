"""Mice and rats seen from above, generated on the fly from a seed, with exact keypoints."""

from collections import OrderedDict
from collections.abc import Container, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.csv_tables import write_csv
from components.data.formats.labels import VISIBLE, keypoint_indices, make_labels
from components.data.lru import lru_get
from components.data.media.video_writer import write_video
from components.data.synthetic.arguments import check_choices, check_minima, check_range
from components.data.synthetic.clips import SPLITS, GeneratedClips, SceneFrame
from components.data.synthetic.rodents.arenas import FLOORS
from components.data.synthetic.rodents.behaviour import FPS
from components.data.synthetic.rodents.body import EDGES, KEYPOINT_NAMES
from components.data.synthetic.rodents.coats import COATS
from components.data.synthetic.rodents.scenes import Scene
from components.ops.pixel_coordinates import from_pixel
from registry.roles import DATASETS
from registry.type_aliases import Array, PathLike

BODY_LENGTHS = {"crop": (0.3, 0.7), "frame": (0.1, 0.35)}  # by view, in sides of the image
CACHED_CLIPS = 16  # each holds the image of its arena, of up to some megabytes
MAX_ANIMALS = 32
NAME = "datasets/rodents"


@DATASETS.register_module("datasets/rodents")
class Rodents(GeneratedClips):
    """Articulated mice and rats from above, with exact keypoints, masks and identities.

    Each clip has its own animals, arena, light and camera. The animals walk, sniff, turn, rear and
    groom at 30 frames per second; they touch and overlap, and some wear a headstage with a cable.
    By default, every item is a clip of one frame, and so a new scene.

    A sample's keypoints and mask are those of the first animal. `render` gives all animals, and
    `write_clip` of this module writes a video with a label file. A keypoint is not visible if it is
    outside the image or under a body. A cable, a headstage or a tail's faintness does not hide it.

    Shapes: images (H, H, 3) uint8, masks (H, H), keypoints (J, 2), visible (J,).
    Range: visible keypoints in [-1, 1].
    Raises: ValueError for an unknown choice or keypoint, or a number outside its range.

    Args:
        split: "train", "test", or "prior" for unpaired poses; they share no scene.
        image_size: side of the square images.
        clips: number of clips.
        frames_per_clip: length of a clip.
        view: "crop" is centred on the first animal's `points`; "frame" shows the whole arena.
        body_length: range of the length from snout to tail base, as a fraction of the image side;
            None for (0.3, 0.7) in crops and (0.1, 0.35) in frames.
        animals: (min, max) number of animals in a scene.
        points: some of snout, left_ear, right_ear, neck, trunk, tail_base, tail_1, tail_2, tail_3
            and tail_tip; None for all. An ear's point is its centre.
        coat: "black", "grey", "brown", "white", "hooded" or "piebald"; None for any.
        floor: "plain", "bedding", "grid", "wood", "dark" or "mottled"; None for any.
        apparatus: add what makes real recordings hard: the edges of a cage, dark objects, loose
            cables, tinted shelters, ruffled or featureless fur, microscopes on the head, and
            heads that look shorter or longer.
        seed: seed of all random choices.
    """

    _name = NAME
    image_size: int
    generated = True

    def __init__(
        self,
        *,
        split: str = "train",
        image_size: int = 128,
        clips: int = 100_000,
        frames_per_clip: int = 1,
        view: str = "crop",
        body_length: tuple[float, float] | None = None,
        animals: tuple[int, int] = (1, 2),
        points: Sequence[str] | None = None,
        coat: str | None = None,
        floor: str | None = None,
        apparatus: bool = False,
        seed: int = 0,
    ) -> None:
        super().__init__(split, image_size, clips, frames_per_clip, seed)
        check_choices(
            NAME,
            view=(view, tuple(BODY_LENGTHS)),
            coat=(coat, (*COATS, None)),
            floor=(floor, (*FLOORS, None)),
        )
        self.body_length = body_length or BODY_LENGTHS[view]
        self.animals = animals
        check_range(NAME, "body_length", self.body_length, 0.01, 2)
        check_range(NAME, "animals", animals, 1, MAX_ANIMALS)
        self.view = view
        self.coat = coat
        self.floor = floor
        self.apparatus = apparatus
        self._columns = _select(points)
        self.keypoint_names = tuple(KEYPOINT_NAMES[j] for j in self._columns)
        self.edges, self.flip_pairs = (
            tuple(
                (self._columns.index(a), self._columns.index(b))
                for a, b in pairs
                if a in self._columns and b in self._columns
            )
            for pairs in (EDGES, [(1, 2)])
        )
        self._scenes: OrderedDict[int, Scene] = OrderedDict()

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return frame `index`, annotated, and as the source any other frame of its clip."""
        frame = self.render(index)
        xy = from_pixel(frame.xy[0], self.image_size)
        return self._sample(index, rng, frame, xy, frame.visible[0])

    def render(self, index: int) -> SceneFrame:
        """Return frame `index` with the keypoints, in pixels, and the masks of all its animals."""
        clip, t = self._locate(index)
        frame = self._scene(clip).render(t)
        return frame._replace(
            xy=frame.xy[:, self._columns], visible=frame.visible[:, self._columns]
        )

    def keypoints(self, index: int) -> Array | None:
        """Return the first animal's pose (J, 2) without drawing it; None if it leaves the image."""
        clip, t = self._locate(index)
        xy: Array = from_pixel(self._scene(clip).points(t)[0, self._columns], self.image_size)
        return xy if np.abs(xy).max() <= 1 else None

    def image(self, index: int) -> Array:
        """Return frame `index` (H, H, 3)."""
        return self.render(index).image

    def _scene(self, clip: int) -> Scene:
        return lru_get(self._scenes, clip, self._make_scene, CACHED_CLIPS)

    def _make_scene(self, clip: int) -> Scene:
        side = self.image_size
        (shortest, longest) = self.body_length
        return Scene(
            (self.seed, SPLITS.index(self.split), clip),
            (side, side),
            self.frames_per_clip,
            (side * shortest, side * longest),
            self.animals,
            self._columns if self.view == "crop" else None,
            self.coat,
            self.floor,
            self.apparatus,
        )


def write_clip(
    video: PathLike,
    labels: PathLike | None = None,
    *,
    frames: int = 600,
    size: tuple[int, int] = (640, 480),
    body_length: float = 90.0,
    animals: int = 1,
    points: Sequence[str] | None = None,
    label_every: int = 1,
    coat: str | None = None,
    floor: str | None = None,
    apparatus: bool = False,
    absent: Sequence[Container[int]] = (),
    seed: int = 0,
) -> Array:
    """Write a video of rodents in an arena, at 30 frames per second, and their true keypoints.

    Args:
        video: the file, such as ``mouse.mp4``.
        labels: a CSV file for ``fit --labels`` and ``annotate --labels``, in which hidden points
            are empty; None for none.
        frames: number of frames.
        size: width and height in pixels, both even.
        body_length: from snout to tail base, in pixels; each animal differs from it a little.
        animals: number of animals.
        points, coat, floor, apparatus, seed: as for `Rodents`.
        absent: for each of the first animals, the frames in which it is not in the arena.
        label_every: interval between labelled frames, starting at frame 0.

    Returns:
        The keypoints (frames, animals, J, 2) in pixels, also the hidden ones; NaN for an absent
        animal.

    Raises:
        ValueError: a choice or keypoint is unknown, or a number is outside its range.
        OSError: a file cannot be written.
    """
    check_choices(NAME, coat=(coat, (*COATS, None)), floor=(floor, (*FLOORS, None)))
    check_minima(
        NAME, frames=(frames, 1), size=(min(size), 16), label_every=(label_every, 1), seed=(seed, 0)
    )
    for name, value, most in (
        ("body_length", body_length, min(size)),
        ("animals", animals, MAX_ANIMALS),
    ):
        if not 1 <= value <= most:
            raise ValueError(f"datasets/rodents: {name} must be from 1 to {most}, not {value}.")
    if size[0] % 2 or size[1] % 2:
        raise ValueError(f"datasets/rodents: a video needs an even width and height, not {size}.")
    columns = _select(points)
    lengths = (body_length, body_length)
    counts = (animals, animals)
    scene = Scene(
        (seed, len(SPLITS), 0), size, frames, lengths, counts, None, coat, floor, apparatus
    )
    xy = np.empty((frames, animals, len(columns), 2), np.float32)
    visible = np.empty(xy.shape[:3], bool)

    def render(t: int) -> Array:
        frame = scene.render(t, [index for index, away in enumerate(absent[:animals]) if t in away])
        xy[t] = frame.xy[:, columns]
        visible[t] = frame.visible[:, columns]
        return frame.image

    write_video(video, map(render, range(frames)), FPS)
    if labels is not None:
        chosen = range(0, frames, label_every)
        table = make_labels(
            [KEYPOINT_NAMES[j] for j in columns],
            [f"{Path(video).stem}/{t:06d}" for t in chosen for _ in range(animals)],
            np.concatenate(xy[::label_every]).round(2),
            VISIBLE * np.concatenate(visible[::label_every]),
            individuals=[str(number + 1) for _ in chosen for number in range(animals)],
        )
        write_csv(labels, table)
    return xy


def _select(points: Sequence[str] | None) -> list[int]:
    if points is not None and not 0 < len(set(points)) == len(points):
        raise ValueError(f"datasets/rodents: points must be different names, not {points!r}.")
    return list(keypoint_indices(KEYPOINT_NAMES, points or KEYPOINT_NAMES))
