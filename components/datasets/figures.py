"""People and other jointed figures, drawn on the fly from 3D poses, with exact keypoints."""

from collections import OrderedDict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from components.data.lru import lru_get
from components.data.synthetic.arguments import check_choices, check_range
from components.data.synthetic.clips import SPLITS, GeneratedClips, SceneFrame
from components.data.synthetic.figures.drawing import Placed
from components.data.synthetic.figures.motion_capture import list_pose_files, read_pose_files
from components.data.synthetic.figures.posing import forward_kinematics
from components.data.synthetic.figures.scenes import Scene, Setting
from components.data.synthetic.figures.skeleton import LEFT, RIGHT, SHIPPED, Skeleton, read_skeleton
from components.data.synthetic.figures.up_axis import AXES
from components.ops.pixel_coordinates import from_pixel
from components.visualization.text import title_strip
from registry.conditions import only_with
from registry.protocols import ImageDataset
from registry.roles import DATASETS
from registry.type_aliases import Array

NAME = "datasets/figures"
FIGURE_SIZES = {"crop": (0.6, 0.88), "frame": (0.2, 0.8), "studio": (0.6, 0.88)}  # in image sides
CACHED_CLIPS = 4  # each holds the surfaces of its figures, of some megabytes
MAX_FIGURES = 32
ROWS = 3
COLUMNS = 4
SIDE = 160  # a pose has two views, each of SIDE x SIDE pixels
COLOURS = {LEFT: (0, 114, 178), RIGHT: (230, 120, 0), "": (70, 70, 70)}
TITLE = "Each pose from the front and from its right. Its left side is blue, and its right orange."
# The rows give the image's x and y, and the depth towards the viewer.
VIEWS = np.array([[(1, 0, 0), (0, -1, 0), (0, 0, 1)], [(0, 0, 1), (0, -1, 0), (-1, 0, 0)]])


@DATASETS.register_module("datasets/figures")
@only_with("poses", lambda a: a.poses, "up_axis", "joint_names")
class Figures(GeneratedClips):
    """Dressed figures in the poses of motion capture, with exact keypoints, masks and identities.

    Each clip has its own figures, clothes, backdrop, light and camera. In a clip, a figure moves
    smoothly from one pose to another. By default, every item is a clip of one frame.

    A sample's keypoints and mask are those of the first figure; `render` gives all figures. A
    keypoint is not visible if it is outside the image, or occluded by a limb, a figure or an
    object.

    Shapes: images (H, H, 3) uint8, masks (H, H), keypoints (K, 2), visible (K,).
    Range: visible keypoints in [-1, 1].
    Raises: ConfigError for a wrong skeleton or file of poses; ValueError for another argument.

    Args:
        split: "train", "test", or "prior" for unpaired poses; they share no scene.
        image_size: side of the square images.
        clips: number of clips.
        frames_per_clip: length of a clip.
        skeleton: "person", who has the 14 keypoints of Leeds Sports Pose; "varied_person", who also
            has fingers, jackets and long hair; "horse", with 16; or a YAML file with the joints,
            limbs and coverings of another species.
        keypoints: names of the joints to label, in this order; None for the skeleton's default.
        poses: a BVH, .npz or .npy file of 3D poses, or a folder of them; None to draw poses from
            the skeleton's joint limits.
        up_axis: the up axis of the `poses` files: "y", "z" or "x", optionally with a minus sign.
            With None, arrays have y up, and the axis of each BVH file is inferred from its joints.
        joint_names: maps the skeleton's joints to their names in the `poses` files, or to their
            columns in an array, as ``{"left_knee": "Knie_L"}`` or ``["left_knee:Knie_L"]``. A right
            joint's name is derived from the left one.
        backgrounds: dataset of images, whose enlarged crops are put behind the figures; None for
            generated backgrounds.
        view: "crop" is centred on the first figure; in "frame", figures are anywhere. "studio"
            is a crop from a level camera near `azimuth`, and no object hides the figure.
        figure_size: range of the extent of the first figure's keypoints, as a fraction of the image
            side; None for (0.6, 0.88) in crops and (0.2, 0.8) in frames.
        figures: (min, max) number of figures in a scene.
        azimuth: most frequent viewing angle, in degrees; 0 is the figure's front, 90 its side.
        lying: fraction of the figures that lie on the floor, from 0 to 1.
        label_hidden: a sample marks all keypoints within the image as visible, so that a model
            learns to infer the hidden ones.
        seed: seed of all random choices.
        limits: (joint, limits) pairs that replace the joint limits of the skeleton's file.
        framed: the joints that a crop is centred on and `figure_size` measures; by default, the
            keypoints.
        plain: fraction of the scenes whose backdrop is a plain wall, from 0 to 1.
    """

    _name = NAME
    image_size: int

    def __init__(
        self,
        *,
        split: str = "train",
        image_size: int = 256,
        clips: int = 100_000,
        frames_per_clip: int = 1,
        skeleton: str = "person",
        keypoints: Sequence[str] | None = None,
        poses: str | None = None,
        up_axis: str | None = None,
        joint_names: Mapping[str, str | int] | Sequence[str] | str | None = None,
        backgrounds: ImageDataset | None = None,
        view: str = "crop",
        figure_size: tuple[float, float] | None = None,
        figures: tuple[int, int] = (1, 2),
        azimuth: float = 0.0,
        lying: float = 0.0,
        label_hidden: bool = False,
        seed: int = 0,
        limits: Sequence[tuple[str, Sequence[Sequence[float]]]] = (),
        framed: Sequence[str] = (),
        plain: float = 0.0,
    ) -> None:
        super().__init__(split, image_size, clips, frames_per_clip, seed)
        check_choices(NAME, view=(view, tuple(FIGURE_SIZES)))
        up_axis = up_axis and up_axis.lower().removeprefix("+")
        check_choices(NAME, up_axis=(up_axis, (*AXES, None)))
        figure_size = figure_size or FIGURE_SIZES[view]
        check_range(NAME, "figure_size", figure_size, 0.02, 2)
        check_range(NAME, "lying", (lying, lying), 0, 1)
        check_range(NAME, "plain", (plain, plain), 0, 1)
        check_range(NAME, "figures", figures, 1, MAX_FIGURES)
        species = read_skeleton(skeleton, dict(limits))
        files = [] if poses is None else list_pose_files(poses)
        by_file = read_pose_files(files, species, up_axis, joint_names) if files else []
        recorded = np.concatenate(by_file) if files else None
        self._pose_files = files
        self._pose_counts = [len(each) for each in by_file]
        if keypoints is not None:
            for name in keypoints or [""]:
                check_choices(NAME, keypoints=(name, species.names))
            species = replace(species, keypoints=tuple(map(species.names.index, keypoints)))
        for name in framed:
            check_choices(NAME, framed=(name, species.names))
        self._setting = Setting(
            species,
            recorded,
            None if backgrounds is None else self._random_photo,
            (image_size, image_size),
            frames_per_clip,
            view != "frame",
            figure_size,
            figures,
            azimuth,
            lying,
            view == "studio",
            tuple(map(species.names.index, framed)),
            plain,
        )
        self.backgrounds = backgrounds
        self.label_hidden = label_hidden
        self.keypoint_names = species.keypoint_names
        self.edges = species.edges
        self.flip_pairs = species.flip_pairs
        self.source_files = [*files, *([] if skeleton in SHIPPED else [Path(skeleton)])]
        self.source_files += () if backgrounds is None else backgrounds.source_files
        self.generated = not self.source_files
        self._scenes: OrderedDict[int, Scene] = OrderedDict()

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return frame `index`, annotated, and as the source any other frame of its clip."""
        frame = self.render(index)
        xy = from_pixel(frame.xy[0], self.image_size)
        visible = (np.abs(xy) <= 1).all(axis=-1) if self.label_hidden else frame.visible[0]
        return self._sample(index, rng, frame, xy, visible)

    def render(self, index: int) -> SceneFrame:
        """Return frame `index` with the keypoints, in pixels, and the masks of all its figures."""
        clip, t = self._locate(index)
        return self._scene(clip).render(t)

    def place(self, index: int) -> Placed:
        """Return the first figure of frame `index`, with its surfaces and its joints in 3D."""
        clip, t = self._locate(index)
        return self._scene(clip).place(t)[0]

    @property
    def joint_names(self) -> tuple[str, ...]:
        """All joints of the skeleton, in the order of `place`."""
        return self._setting.skeleton.names

    def write_preview(self, folder: Path) -> str:
        """Draw twelve of `poses` into ``poses.png``; return a message, or "" without `poses`.

        A run calls this method with its folder, before it computes anything.
        """
        if (recorded := self._setting.recorded) is None or not self._pose_files:
            return ""
        from components.visualization.images import write_png  # lazy: this imports torch

        by_file = np.split(recorded, np.cumsum(self._pose_counts[:-1], dtype=int))
        image = draw_pose_sheet(self._setting.skeleton, self._pose_files, by_file)
        write_png(folder / "poses.png", image)
        return f"look at {folder / 'poses.png'}: twelve of your poses, as they were read"

    def keypoints(self, index: int) -> Array | None:
        """Return the first figure's pose (K, 2) without drawing it; None if it leaves the image."""
        clip, t = self._locate(index)
        xy: Array = from_pixel(self._scene(clip).points(t)[0], self.image_size)
        return xy if np.abs(xy).max() <= 1 else None

    def image(self, index: int) -> Array:
        """Return frame `index` (H, H, 3)."""
        return self.render(index).image

    def _scene(self, clip: int) -> Scene:
        seed = self.seed, SPLITS.index(self.split), clip
        return lru_get(self._scenes, clip, lambda _: Scene(seed, self._setting), CACHED_CLIPS)

    def _random_photo(self, rng: np.random.Generator) -> Array:
        assert self.backgrounds is not None
        index = int(rng.integers(len(self.backgrounds)))
        return self.backgrounds.sample(index, rng)["target"]


def draw_pose_sheet(skeleton: Skeleton, files: Sequence[Path], poses: Sequence[Array]) -> Array:
    """Return twelve poses from all over the files as one image (H, W, 3) uint8 RGB.

    Args:
        skeleton: the species.
        files: the pose files, whose names are written above their poses.
        poses: rotation vectors (N, J, 3) for each file; NaN for a joint that stays at rest.
    """
    # Each file gets the same number of cells, so that a short, misread file is visible too.
    places = (np.arange(ROWS * COLUMNS) + 0.5) * len(files) / (ROWS * COLUMNS)
    cells = []
    for place in places:
        file = files[int(place)]
        own = poses[int(place)]
        pose = np.nan_to_num(own[int(place % 1 * len(own))])
        joints, _ = forward_kinematics(skeleton, skeleton.rest, pose)
        views = np.hstack([_draw_view(skeleton, joints @ view.T) for view in VIEWS])
        cells.append(np.vstack((title_strip(file.name, 2 * SIDE), views)))
    rows = [np.hstack(cells[start : start + COLUMNS]) for start in range(0, len(cells), COLUMNS)]
    return np.vstack((title_strip(TITLE, 2 * SIDE * COLUMNS), *rows))


def _draw_view(skeleton: Skeleton, joints: Array) -> Array:
    image = np.full((SIDE, SIDE, 3), 245, np.uint8)
    low, high = joints[:, :2].min(axis=0), joints[:, :2].max(axis=0)
    scale = 0.9 * SIDE / max(skeleton.size, *(high - low))
    pixels = np.rint((joints[:, :2] - (low + high) / 2) * scale + SIDE / 2).astype(int).tolist()
    for joint in np.argsort(joints[:, 2]):
        colour = next(c for side, c in COLOURS.items() if skeleton.names[joint].startswith(side))
        if (parent := skeleton.parents[joint]) >= 0:
            cv2.line(image, pixels[parent], pixels[joint], colour, 2, cv2.LINE_AA)
        if joint in skeleton.keypoints:
            cv2.circle(image, pixels[joint], 3, colour, -1, cv2.LINE_AA)
    return image
