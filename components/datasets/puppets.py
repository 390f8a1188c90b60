"""Puppets: articulated figures over patterned backgrounds, generated on the fly from a seed.

A clip has one figure (proportions, clothes), one background and one smooth motion. A skeleton is a
table of bones. Kinematics turns angles into joints; each drawn bone is a small texture, made once
per clip and moved by one similarity transform per frame. Geometry is in isotropic units, so poses
depend on the shape of the image but not on its size; lengths in the tables use the same unit (a
square image is 2 wide).
"""

import math
from collections import OrderedDict
from collections.abc import Mapping
from functools import cache
from typing import Any, NamedTuple

import cv2
import numpy as np

from components.data.lru import lru_get
from components.data.motion.background import Background, camera_path, estimate_clip_background
from components.data.synthetic.arguments import check_choices
from components.data.synthetic.clips import SPLITS, GeneratedClips
from components.data.synthetic.puppets import (
    SKELETONS,
    convex_hull,
    paint_bone,
    random_background,
    random_colour,
    to_fixed_point,
    with_mirrored_bones,
)
from components.ops.pixel_coordinates import from_pixel, to_pixel
from registry.image_size import ImageSize, as_pair
from registry.roles import DATASETS

CACHED_CLIPS = 512  # about 50 KB each for 64 x 64 images, 140 KB for 128 x 128
MAX_COORDINATE = 0.92  # joints stay in [-MAX_COORDINATE, MAX_COORDINATE]
SUPERSAMPLING = 4  # textures are drawn this many times larger, then averaged, for antialiasing


class Motion(NamedTuple):
    """The motion of a clip of F frames with J joints and P drawn bones."""

    points: np.ndarray  # (F, J, 2) joints
    angles: np.ndarray  # (F, P) direction of each drawn bone, radians
    scale: np.ndarray  # (F,) size of the figure
    discs: list[np.ndarray]  # P outlines (n, 3): u along the bone, v across, radius, at scale 1


class ClipAppearance(NamedTuple):
    """The appearance of a clip, constant over its frames."""

    canvas: np.ndarray  # the background with a margin, uint8
    drift: np.ndarray  # (F, 2) shift of a moving background
    textures: list[np.ndarray]  # P textures (h, w, 4) uint8, colours multiplied by alpha
    frames: np.ndarray  # (P, 2, 3) from texture pixels to (u, v)
    order: list[int]  # drawn bones, farthest first


@DATASETS.register_module("datasets/puppets")
class Puppets(GeneratedClips):
    """Articulated figures with exact joints, visibility and masks; no split shares a figure.

    Left and right can be told apart in every image: the right limbs of every figure are dark with
    bright cross bands, the left limbs bright with a dark line along them. Also, a human faces the
    viewer and an animal looks to the left of the image. Mirroring an image breaks these rules, so
    do not mirror if a model must distinguish left and right.

    Shapes: images (H, W, 3) uint8, masks (H, W), keypoints (J, 2), visible (J,).
    Range: keypoints in [-0.92, 0.92].
    Raises: ValueError for an unknown choice, or for sizes that allow no image or no pair.

    Args:
        split: "train", "test", or "prior" for unpaired poses.
        image_size: side of the images, or (height, width).
        clips: number of clips; each has its own figure, background and motion.
        frames_per_clip: length of a clip; longer clips are not slower.
        background: "static", or "moving" for one that drifts within the clip.
        skeleton: "human" from the front or "animal" from its left.
        seed: seed of all random choices.
        pair_range: smallest and largest distance from target to source frame; None for any other
            frame of the clip.
        scene: also return the background of each frame, estimated from the clip's images.
    """

    _name = "datasets/puppets"
    _min_frames = 2
    generated = True

    def __init__(
        self,
        *,
        split: str = "train",
        image_size: ImageSize = 64,
        clips: int = 400,
        frames_per_clip: int = 32,
        background: str = "static",
        skeleton: str = "human",
        seed: int = 0,
        pair_range: tuple[int, int] | None = None,
        scene: bool = False,
    ) -> None:
        super().__init__(split, image_size, clips, frames_per_clip, seed)
        check_choices(self._name, background=(background, ("static", "moving")))
        check_choices(self._name, skeleton=(skeleton, tuple(SKELETONS)))
        min_gap, max_gap = pair_range or (1, frames_per_clip)
        half = frames_per_clip // 2  # the maximum distance from the middle frame
        if not 1 <= min_gap <= min(max_gap, half):
            raise ValueError(
                f"datasets/puppets: pair_range={pair_range} leaves a frame without a partner. Use "
                f"(min, max) with 1 <= min <= max and min <= {half}, half a clip."
            )
        self.background = background
        self.pair_range = (min_gap, max_gap)
        self.scene = scene
        self._skeleton = SKELETONS[skeleton]
        self._bones = with_mirrored_bones(self._skeleton)
        self._drawn_bones = [bone for bone in self._bones if bone.outline]
        self.keypoint_names = (self._skeleton.root, *(bone.joint for bone in self._bones))
        joint_index = self._joint_index = {name: j for j, name in enumerate(self.keypoint_names)}
        self.edges = tuple(
            (joint_index[bone.parent], joint_index[bone.joint]) for bone in self._bones
        )
        left_joints = [name for name in joint_index if name.startswith("left_")]
        self.flip_pairs = tuple(
            (joint_index[name], joint_index[name.replace("left", "right")]) for name in left_joints
        )
        # A joint is visible if any of its bones is visible there. The background (0) hides nothing.
        bone_joints = [
            {b.joint, b.parent, *(position for position, _ in b.outline)} for b in self._drawn_bones
        ]
        self._joint_visible_on = np.array(
            [[True, *(name in names for names in bone_joints)] for name in joint_index]
        )
        self._motions: OrderedDict[int, Motion] = OrderedDict()
        self._appearances: OrderedDict[int, ClipAppearance] = OrderedDict()
        self._backgrounds: OrderedDict[int, tuple[Background, np.ndarray]] = OrderedDict()

    @staticmethod
    def get_pairing(arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return the arguments with which ``datasets/frames`` pairs other pictures alike."""
        return {name: arguments[name] for name in ("pair_range", "scene") if name in arguments}

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return target frame `index`, annotated, and a source frame that `rng` picks."""
        clip, frame = self._locate(index)
        distance = np.abs(np.arange(self.frames_per_clip) - frame)
        min_gap, max_gap = self.pair_range
        candidates = np.flatnonzero((min_gap <= distance) & (distance <= max_gap))
        target, mask, keypoints, visible = self.render(clip, frame)
        source_frame = int(rng.choice(candidates))
        source = self.render(clip, source_frame)[0]
        backgrounds = {}
        if self.scene:
            scene, windows = lru_get(
                self._backgrounds, clip, self._estimate_background, CACHED_CLIPS
            )
            backgrounds["scene"] = scene.behind(target, windows[frame])
            backgrounds["source_scene"] = scene.behind(source, windows[source_frame])
        return {
            "target": target,
            "source": source,
            **backgrounds,
            "keypoints": keypoints,
            "visible": visible,
            "mask": mask,
            "size": self.size(index),
            "name": f"{self.split}/{clip:05d}/{frame:03d}",
        }

    def keypoints(self, index: int) -> np.ndarray:
        """Return the joints (J, 2) of target frame `index` without drawing it."""
        clip, frame = self._locate(index)
        return (self._motion(clip).points[frame] / self._half_extent).astype(np.float32)

    def image(self, index: int) -> np.ndarray:
        """Return frame `index` (H, W, 3)."""
        return self.parts(*self._locate(index))[0]

    def render(
        self, clip: int, frame: int
    ) -> tuple[np.ndarray, np.ndarray, np.ndarray, np.ndarray]:
        """Return image (H, W, 3), mask (H, W), keypoints (J, 2) and visible (J,) of one frame."""
        image, parts = self.parts(clip, frame)
        points = self._motion(clip).points[frame] / self._half_extent
        x, y = np.rint(to_pixel(points, self._sides)).astype(int).T
        visible = self._joint_visible_on[np.arange(len(points)), parts[y, x]]
        mask = (parts > 0).astype(np.uint8)
        return image, mask, points.astype(np.float32), visible.astype(np.float32)

    def transforms(self, clip: int, frame: int) -> np.ndarray:
        """Return (P, 2, 3): affines from each drawn bone's own (u, v) to normalized coordinates.

        With `parts` this is the exact motion: a point of bone p at x in frame a is in frame b at
        transforms_b[p] applied to the inverse of transforms_a[p] applied to x.
        """
        motion = self._motion(clip)
        sin, cos = np.sin(motion.angles[frame]), np.cos(motion.angles[frame])
        linear = np.stack([sin, -cos, cos, sin], axis=1).reshape(-1, 2, 2) * motion.scale[frame]
        start = motion.points[frame, [self._joint_index[bone.parent] for bone in self._drawn_bones]]
        affines: np.ndarray = np.concatenate([linear, start[:, :, None]], axis=2)
        affines /= self._half_extent[:, None]
        return affines

    def parts(self, clip: int, frame: int) -> tuple[np.ndarray, np.ndarray]:
        """Return the image (H, W, 3) and, per pixel, 1 + the drawn bone visible there, or 0."""
        size = self._sides
        height, width = as_pair(self.image_size)
        appearance = self._appearance(clip)
        left, top = (len(appearance.canvas) - size) // 2
        image = appearance.canvas[top : top + height, left : left + width].copy()
        if self.background == "moving":
            x, y = ((len(appearance.canvas) - 1 + appearance.drift[frame] * size) / 2).tolist()
            image = cv2.getRectSubPix(appearance.canvas, (width, height), (x, y))
        parts = np.zeros((height, width), np.uint8)
        affines = self.transforms(clip, frame)
        affines = affines[:, :, :2] @ appearance.frames + affines[:, :, 2:] * (0, 0, 1)
        affines = affines * (size[:, None] / 2)  # from normalized coordinates to image pixels
        affines[:, :, 2] += to_pixel(0, size)
        for p in appearance.order:
            texture = appearance.textures[p]
            matrix = affines[p]
            h, w = texture.shape[:2]
            corners = matrix @ np.array([[-1, w, -1, w], [-1, -1, h, h], [1, 1, 1, 1]])
            xs, ys = corners.tolist()  # for so few numbers, NumPy's calls cost more than their work
            x0, x1 = max(math.floor(min(xs)), 0), min(math.ceil(max(xs)) + 1, width)
            y0, y1 = max(math.floor(min(ys)), 0), min(math.ceil(max(ys)) + 1, height)
            matrix[0, 2] -= x0
            matrix[1, 2] -= y0
            patch = cv2.warpAffine(texture, matrix, (x1 - x0, y1 - y0))
            alpha = patch[:, :, 3]
            region = image[y0:y1, x0:x1]
            behind = cv2.multiply(
                region, cv2.cvtColor(255 - alpha, cv2.COLOR_GRAY2RGB), scale=1 / 255
            )
            # No overflow: a colour multiplied by alpha never exceeds alpha.
            np.add(patch[:, :, :3], behind, out=region)
            parts[y0:y1, x0:x1][alpha > 127] = p + 1
        return image, parts

    def flow(self, index: int, other: int) -> np.ndarray:
        """Return the displacement of each pixel of frame `index` to its position in frame `other`.

        Exact for the part that covers most of the pixel (see `parts`), even if hidden in the other
        frame.

        Shapes: (H, W, 2) float32, differences (x, y) of normalized coordinates.
        Raises: ValueError if the two are frames of different clips.
        """
        (clip, frame), (other_clip, other_frame) = self._locate(index), self._locate(other)
        if clip != other_clip:
            raise ValueError(
                f"datasets/puppets: frames {index} and {other} belong to different clips."
            )
        before, after = self.transforms(clip, frame), self.transforms(clip, other_frame)
        part_flows = np.zeros((1 + len(before), 2, 3))  # z -> displacement; background first
        linear = after[:, :, :2] @ np.linalg.inv(before[:, :, :2])
        part_flows[1:, :, :2] = linear - np.eye(2)
        part_flows[1:, :, 2:] = after[:, :, 2:] - linear @ before[:, :, 2:]
        if self.background == "moving":
            drift = self._appearance(clip).drift
            part_flows[0, :, 2] = drift[frame] - drift[other_frame]
        x, y = (from_pixel(np.arange(side), side) for side in self._sides)
        pixel_flows = part_flows[self.parts(clip, frame)[1]]  # (H, W, 2, 3)
        flow = (
            pixel_flows[..., 0] * x[:, None]
            + pixel_flows[..., 1] * y[:, None, None]
            + pixel_flows[..., 2]
        )
        return flow.astype(np.float32)

    @property
    def _sides(self) -> np.ndarray:
        """Width and height of the images in pixels."""
        return np.array(as_pair(self.image_size)[::-1])

    @property
    def _mean_side(self) -> float:
        """The side of a square with as many pixels."""
        return math.sqrt(math.prod(as_pair(self.image_size)))

    @property
    def _half_extent(self) -> np.ndarray:
        """Half the width and height of the images in isotropic units."""
        return self._sides / self._mean_side

    def _rng(self, clip: int, stream: int) -> np.random.Generator:
        if not 0 <= clip < self.clips:
            raise IndexError(f"datasets/puppets: no clip {clip}; the dataset has {self.clips}.")
        return np.random.default_rng((self.seed, SPLITS.index(self.split), clip, stream))

    def _motion(self, clip: int) -> Motion:
        return lru_get(self._motions, clip, self._make_motion, CACHED_CLIPS)

    def _appearance(self, clip: int) -> ClipAppearance:
        return lru_get(self._appearances, clip, self._make_appearance, CACHED_CLIPS)

    def _estimate_background(self, clip: int) -> tuple[Background, np.ndarray]:
        """Return the background estimated from the clip's images and the window of each frame."""
        length = self.frames_per_clip
        windows = np.tile([0.0, 0.0, *self._sides], (length, 1))
        read = cache(lambda frame: self.parts(clip, frame)[0])
        if self.background == "moving":
            windows[:, :2] -= camera_path([read(frame) for frame in range(length)])
        return estimate_clip_background(read, windows), windows

    def _make_motion(self, clip: int) -> Motion:
        rng = self._rng(clip, 0)
        joint_index = self._joint_index
        frames = self.frames_per_clip
        proportions = rng.uniform(0.88, 1.12, (2, len(self._bones)))  # lengths, widths
        right_bones = [j for j, bone in enumerate(self._bones) if bone.joint.startswith("right_")]
        # both sides have the same proportions
        proportions[:, right_bones] = proportions[:, np.array(right_bones) - 1]
        lengths, widths = proportions * [
            [bone.length for bone in self._bones],
            np.ones(len(self._bones)),
        ]
        # The whole figure: lean, size, centre x, centre y. Then each bone's relative angle.
        low, high = np.array([(-14, 14), (0.86, 1.02), (-0.22, 0.22), (-0.1, 0.1)]).T
        swings = np.array([10, 0.06, 0.1, 0.06])
        lean, scale, *centre = _random_trajectories(rng, frames, low, high, swings).T
        low, high = np.array([bone.angle for bone in self._bones]).T
        swings = np.array([bone.swing for bone in self._bones])
        bends = _random_trajectories(rng, frames, low, high, swings)

        angles = np.zeros((frames, len(joint_index)))
        points = np.zeros((frames, len(joint_index), 2))
        angles[:, 0] = np.deg2rad(lean)
        for j, bone in enumerate(self._bones, start=1):
            angles[:, j] = angles[:, joint_index[bone.parent]] + np.deg2rad(bends[:, j - 1])
            step = np.stack([np.sin(angles[:, j]), np.cos(angles[:, j])], axis=1)
            points[:, j] = points[:, joint_index[bone.parent]] + lengths[j - 1] * step

        discs = []
        for bone in self._drawn_bones:
            j = joint_index[bone.joint]
            start = points[0, joint_index[bone.parent]]
            sin, cos = np.sin(angles[0, j]), np.cos(angles[0, j])
            rows = []
            for position, radius in bone.outline:
                if isinstance(position, str):  # rigid with the bone, so any frame gives it
                    to_bone = np.array([[sin, -cos], [cos, sin]])
                    u, v = (points[0, joint_index[position]] - start) @ to_bone
                else:
                    u, v = position * lengths[j - 1], 0.0
                rows.append((u, v, radius * widths[j - 1]))
            discs.append(np.array(rows))

        points = (points - points.mean(axis=(0, 1))) * scale[:, None, None]
        points += np.stack(centre, axis=1)[:, None]
        # One shrink and one shift for the whole clip keep every joint inside and the motion smooth.
        low, high = points.min(axis=(0, 1)), points.max(axis=(0, 1))
        limits = MAX_COORDINATE * self._half_extent
        shrink = min(1.0, (2 * limits / (high - low)).min())
        shift = np.maximum(-limits - low * shrink, 0) - np.maximum(high * shrink - limits, 0)
        drawn_joints = [joint_index[bone.joint] for bone in self._drawn_bones]
        return Motion(points * shrink + shift, angles[:, drawn_joints], scale * shrink, discs)

    def _make_appearance(self, clip: int) -> ClipAppearance:
        rng = self._rng(clip, 1)
        motion = self._motion(clip)
        skeleton = self._skeleton
        swing = np.full(2, 0.3)
        drift = _random_trajectories(rng, self.frames_per_clip, -swing / 2, swing / 2, swing)
        canvas = random_background(rng, max(as_pair(self.image_size)))
        mean = canvas.mean(axis=(0, 1)) / 255
        dark, dim, bright = (0.0, 0.0, 0.0), (0.35, 0.35, 0.35), (1.0, 1.0, 1.0)
        palette = {name: random_colour(rng, mean, dim, bright) for name in ("shirt", "pants")}
        palette["skin"] = random_colour(rng, mean, (0.5, 0.35, 0.25), (1.0, 0.85, 0.7))
        palette |= {name: random_colour(rng, mean, dark, bright) for name in ("hair", "shoe")}
        period = rng.uniform(0.13, 0.18)
        style = int(rng.integers(3))

        density = self._mean_side / 2 * motion.scale.mean()  # roughly that of the image's pixels
        textures = []
        frames = []
        for bone, discs in zip(self._drawn_bones, motion.discs):
            low = (discs[:, :2] - discs[:, 2:]).min(axis=0) - 1 / density
            high = (discs[:, :2] + discs[:, 2:]).max(axis=0) + 1 / density
            w, h = np.ceil((high - low) * density).astype(int).tolist()
            u = low[0] + (np.arange(w * SUPERSAMPLING) + 0.5) / (SUPERSAMPLING * density)
            v = low[1] + (np.arange(h * SUPERSAMPLING) + 0.5) / (SUPERSAMPLING * density)
            texture = np.empty((h * SUPERSAMPLING, w * SUPERSAMPLING, 4), np.float32)
            eyes = skeleton.eyes if bone.joint == skeleton.face else ()
            texture[:, :, :3] = paint_bone(bone, discs, u, v[:, None], palette, period, style, eyes)
            texture[:, :, 3] = 1
            alpha = np.zeros(texture.shape[:2], np.float32)
            cv2.fillConvexPoly(
                alpha,
                to_fixed_point((convex_hull(discs) - low) * density * SUPERSAMPLING),
                255,
                shift=6,
            )
            texture *= alpha[:, :, None]
            textures.append(np.rint(cv2.resize(texture, (w, h), interpolation=cv2.INTER_AREA)))
            u0, v0 = low + 0.5 / density
            frames.append([[1 / density, 0, u0], [0, 1 / density, v0]])

        # A human seen from the front may be slightly turned, which puts one side's limbs behind.
        is_far = {"left": False, "right": True}
        if skeleton.twin < 0:
            is_far = {side: bool(rng.random() < 0.25) for side in is_far}
        depth = [
            bone.depth[is_far.get(bone.joint.split("_")[0], False)] for bone in self._drawn_bones
        ]
        order = np.argsort(depth, kind="stable").tolist()
        return ClipAppearance(
            canvas, drift, [t.astype(np.uint8) for t in textures], np.array(frames), order
        )


def _random_trajectories(
    rng: np.random.Generator, frames: int, low: np.ndarray, high: np.ndarray, swing: np.ndarray
) -> np.ndarray:
    """Return (frames, n): a constant in [low, high] plus two sinusoids of up to `swing` in sum."""
    frequency_bounds = ([[1 / 90], [1 / 45]], [[1 / 45], [1 / 20]])  # cycles per frame
    frequency = rng.uniform(*frequency_bounds, (2, len(low)))
    phase = rng.random((2, len(low)))
    amplitude = rng.uniform(0.5, 1.0, (2, len(low))) * [[0.75], [0.25]] * swing
    angle = 2 * np.pi * (np.arange(frames)[:, None, None] * frequency + phase)
    return rng.uniform(low, high) + (amplitude * np.sin(angle)).sum(axis=1)
