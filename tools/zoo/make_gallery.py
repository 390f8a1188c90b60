"""Draw the pictures of the gallery, docs/results/models.md, and write that page again.

    python tools/zoo/make_gallery.py [NAME ...] [--source SOURCE] [--recordings DIR]

Without names, it draws each bundled model that has no picture yet, or whose weights have changed.
A model is shown on generated clips if it works on them. Otherwise only its own points are drawn,
on a blank ground, so that no frame of a recording is published. All models get the same clips, and
no frame is left out. Look at a new picture, and give another --source if the model does not work on
the one that was taken. Add that source to `SOURCES`, so that it is taken again.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
from collections.abc import Iterator, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch
from make_portraits import animate_drawing
from PIL import Image, ImageDraw, ImageFont
from preview_clips import draw_person, draw_treadmill, draw_walker
from previews import (
    GREY,
    GROUND,
    Array,
    Edges,
    Panel,
    forecast_landmarks,
    side_by_side,
    to_tensor,
)
from scipy.sparse.csgraph import minimum_spanning_tree

import zoo
from components.data.media.video import VideoReader
from components.data.rodents.body import KEYPOINT_NAMES
from components.data.rodents.scenes import Scene
from components.datasets.figures import Figures
from components.datasets.puppets import Puppets
from components.datasets.rodents import Rodents
from components.rendering.methods import finds_subject
from components.visualization.images import to_uint8
from registry.io.provenance import digest_files
from zoo.catalog import overview
from zoo.catalog.entry import BUILTIN_PROVIDER
from zoo.catalog.index_file import SCOPES

ROOT = Path(__file__).resolve().parents[2]
PREVIEWS = ROOT / "docs/results/previews"
INDEX = PREVIEWS / "index.json"  # by name: the caption of a picture, and the digest of the weights
GENERATORS = {"rodents": Rodents, "figures": Figures, "puppets": Puppets}
FACES, GESTURES, TREADMILL = "drawn faces", "gesturing figures", "drawn treadmills"
WALKERS, NUM_SEEN, NUM_FORECAST = "walking figures", 12, 24
RODENT_LOOKS = (("black", "plain"), ("white", "dark"), ("brown", "bedding"))  # coat and floor
NUM_FRAMES, TRAIL_FRAMES, FRAME_MS = 24, 8, 110
WIDTH = 720  # of a picture, in pixels
# The pictures are in the repository. Without keyframes, a frame stores only what has changed.
WEBP_OPTIONS = {"quality": 45, "kmax": 0}
MIN_SCORE = 0.5  # of a named point that is drawn without its frame; a hidden one would mislead
MAX_STRETCH = 0.35  # of a guessed limb: the deviation of its length, relative to the mean
TORSO = ("left_shoulder", "right_shoulder", "right_hip", "left_hip", "left_shoulder")
GUESSED = "The model stores no skeleton, so lines were added between near points."
DRAWN = "The clips are only sketches of its recording, which it renders better."
HIDDEN = "The frames themselves are not shown."


class Source(NamedTuple):
    """What a model is shown on."""

    name: str  # of a generator, or the path of a video or a folder of images
    first_frame: int = 0
    step: int = 1
    has_limbs: bool = True  # False if lines between near points would not follow the body


# By the name of an entry, or else by its dataset. A path is below --recordings, and the frames are
# from the test part.
SOURCES = {
    "flow-portraits": Source(FACES),
    "factorized-upper-body": Source(GESTURES),
    "keypointgan-upper-body": Source(GESTURES),
    "forecast-people": Source(WALKERS),
    "fomm-treadmill-flow": Source(TREADMILL),
    "fomm-treadmill-warp": Source(TREADMILL),
    "forecast-treadmill": Source(TREADMILL),
    "named-mouse": Source("rodents"),
    "factorized-people-home": Source("figures", has_limbs=False),
    "people_home": Source("figures"),
    "mouse-arena": Source("video_mouse_tracktor/video.mp4", 7500, 3),
    "mouse-treadmill": Source("mouse_treadmill/videos/test_vid.mp4", 700, has_limbs=False),
    "worm": Source("worm_pseudo/video.mp4", 700, 4),
    "people-room": Source("video_people_intel/video.mp4", 1238, 2),
    "hive-bees": Source("bee_hive/images/v170624"),
}


class Picture(NamedTuple):
    """The frames of an animation, or a single one."""

    frames: list[Image.Image]
    caption: str


def choose_source(model: zoo.Model, recordings: Path | None) -> Source:
    """Return the source for a model's dataset, or else the generator with most of its keypoints.

    Raises:
        ValueError: there is none, or it is a recording and ``recordings`` is None.
    """
    listed = SOURCES.get(model.entry.name) or SOURCES.get(model.entry.dataset)
    source = listed or Source(model.entry.dataset)
    if source.name in (*GENERATORS, FACES, GESTURES, TREADMILL, WALKERS):
        return source
    if listed:
        if recordings is None:
            raise ValueError(f"give --recordings, the folder that holds {source.name}")
        return source._replace(name=str(recordings / source.name))
    names = set(model.keypoints["names"])
    shared = {key: len(names & set(kind().keypoint_names)) for key, kind in GENERATORS.items()}
    for generator in ("rodents", "figures"):  # only a model of puppets works on puppets
        if 2 * shared[generator] > len(names):
            return Source(generator)
    raise ValueError(f"give --source, one of {', '.join(GENERATORS)} or a recording")


def generate_clip(generator: str, number: int, side: int, model: zoo.Model) -> Array:
    """Return a clip (T, side, side, 3) of one subject, which no model has learned from."""
    if generator == "rodents":
        coat, floor = RODENT_LOOKS[number % 3 if overview.is_tested_elsewhere(model.entry) else 0]
        length, follow = side / 3.4, None
        if model.instance_detector is None:
            length, follow = side / 2.6, [KEYPOINT_NAMES.index("trunk")]
        scene = Scene(
            (7, number), (side, side), 3 * NUM_FRAMES, (length, length), (1, 1), follow, coat, floor
        )
        return np.stack([scene.render(3 * t).image for t in range(NUM_FRAMES)])
    if generator == WALKERS:
        return draw_walker(number, (3 * side // 2, side), NUM_FRAMES)
    if generator == TREADMILL:
        return draw_treadmill(number, side, NUM_FRAMES)
    if generator in ("figures", GESTURES):
        return draw_person(number, side, NUM_FRAMES, upper_body=generator == GESTURES)
    clips = Puppets(split="test", image_size=side, frames_per_clip=NUM_FRAMES)
    return np.stack([clips.image((4 + number) * NUM_FRAMES + t) for t in range(NUM_FRAMES)])


def find_poses(model: zoo.Model, frames: Any, **options: Any) -> Array:
    """Return the points (T, K, 2) in pixels, as ``keypoint-zoo predict`` finds them."""
    given = None if model.instance_detector is None else 1
    return zoo.predict(model, frames, num_individuals=given, **{"fps": 10, **options}).xy[:, 0]


def guess_edges(poses: Array, known: Edges = ()) -> list[tuple[int, int]]:
    """Complete a skeleton with lines between near points that keep their distance.

    Args:
        poses: (N, K, 2), with NaN for a missing point.
        known: edges that it has in any case.
    """
    lengths = np.ma.masked_invalid(np.linalg.norm(poses[:, :, None] - poses[:, None], axis=-1))
    mean, deviation = lengths.mean(axis=0), lengths.std(axis=0)
    costs = (mean + deviation + 1).filled(0)  # to scipy, 0 means that there is no edge
    for a, b in known:
        costs[a, b] = costs[b, a] = 0.5
    tree = np.transpose(minimum_spanning_tree(np.triu(costs, 1)).nonzero()).tolist()
    tree = [(a, b) for a, b in tree if deviation[a, b] <= MAX_STRETCH * mean[a, b]]
    return sorted({(min(edge), max(edge)) for edge in (*known, *tree)})


def find_edges(model: zoo.Model, poses: Array) -> tuple[Edges, str]:
    """Return the lines to draw in poses (N, K, 2), and a remark if any of them are guessed."""
    if edges := model.keypoints["edges"]:
        return edges, ""
    names = list(model.keypoints["names"])
    skeletons = [
        [
            (names.index(ends[0]), names.index(ends[1]))
            for a, b in dataset.edges
            if set(ends := (dataset.keypoint_names[a], dataset.keypoint_names[b])) <= set(names)
        ]
        for dataset in (kind() for kind in GENERATORS.values())
    ]
    known = max(skeletons, key=len)
    if set(TORSO) <= set(names) and "neck" not in names:  # the generators' limbs meet at the neck
        known += pairwise(map(names.index, TORSO))
    edges = guess_edges(poses, known)
    return edges, GUESSED if len(edges) > len(known) else ""


def draw_poses(images: Sequence[Image.Image], xy: Array, edges: Edges) -> list[Image.Image]:
    """Return T images with the poses (T, K, 2) and their trails."""
    panels = [Panel(image) for image in images]
    for t, panel in enumerate(panels):
        panel.pose(xy[max(t + 1 - TRAIL_FRAMES, 0) : t + 1], edges, radius=3.5)
    return [panel.finish() for panel in panels]


def show_poses(model: zoo.Model, source: Source) -> Picture:
    """Draw the points in three generated clips."""
    generator = source.name
    clips = [generate_clip(generator, number, WIDTH // 3, model) for number in range(3)]
    poses = [find_poses(model, frames) for frames in clips]
    edges, remark = find_edges(model, np.concatenate(poses)) if source.has_limbs else ((), "")
    columns = [
        draw_poses([*map(Image.fromarray, frames)], xy, edges) for frames, xy in zip(clips, poses)
    ]
    caption = f"The model's points and their trails, in three clips of generated {generator}."
    return Picture(join(columns), f"{caption} {remark}")


def show_renders(model: zoo.Model, generator: str) -> Picture:
    """Draw what a model renders: another image in the poses of a clip, or the clip's future."""
    side = WIDTH // 4
    clips = [generate_clip(generator, number, side, model) for number in (0, 7)]
    any_size = model.working_size is not None
    inputs = [to_tensor(c) if any_size else model.preprocess(list(c)).images for c in clips]
    if model.task == "forecasting":
        columns, seen = [], model.context
        for frames in inputs:
            future = model.forecast(frames[None, :seen], NUM_FRAMES - seen)[0]
            predicted = [*titled(to_images(frames[:seen], side), "seen")]
            predicted += titled(to_images(future, side), "predicted")
            columns += [[*titled(to_images(frames, side), "true clip")], predicted]
        caption = f"In two clips, the model sees {seen} frames and predicts the others."
        return Picture(join(columns), caption)
    driving, source = inputs[0], inputs[1][:1].expand_as(inputs[0])
    images = [*map(Image.fromarray, clips[0])]
    points, edges = ("joints", model.limbs()) if any_size else ("landmarks", ())
    panels = {points: draw_poses(images, find_poses(model, clips[0]), edges)}
    if getattr(model, "compositor", None) is not None and not any_size:
        layers = model.compose(driving[:1].expand_as(driving), model.predict(driving).drawn).layers
        panels["mask"] = to_images(layers.mask.expand_as(driving), side)
    else:
        panels = {"driving clip": images, **panels}
    panels["another image"] = to_images(source, side)
    panels["in that pose"] = to_images(model.transfer(source[0], driving), side)
    caption = f"The model finds {points} in a clip, and draws another image in their poses."
    return Picture(join([[*titled(column, title)] for title, column in panels.items()]), caption)


def show_forecast(model: zoo.Model) -> Picture:
    """Draw a walker, beside the frames that a model has seen and those that it predicts."""
    clip = draw_walker(1, (WIDTH // 2, WIDTH // 3), NUM_SEEN + NUM_FORECAST)
    columns = [[*titled([*map(Image.fromarray, clip)], "true clip")], continue_clip(model, clip)]
    caption = f"The model sees {NUM_SEEN} frames of a generated walker, and predicts the others."
    return Picture(join(columns), caption)


def continue_clip(model: zoo.Model, clip: Array) -> list[Image.Image]:
    """Return the first frames of a clip (T, H, W, 3), and a forecast in place of the others."""
    future = model.forecast(to_tensor(clip[:NUM_SEEN])[None], len(clip) - NUM_SEEN)[0]
    predicted = [Image.fromarray(to_uint8(frame)) for frame in future]
    seen = [*map(Image.fromarray, clip[:NUM_SEEN])]
    return [*titled(seen, "seen"), *titled(predicted, "forecast")]


def show_layers(model: zoo.Model, generator: str) -> Picture:
    """Draw the landmarks, the mask and the background that a model finds in a clip."""
    clip = generate_clip(generator, 2, side := WIDTH // 4, model)
    images, inputs = [*map(Image.fromarray, clip)], model.preprocess(list(clip)).images
    layers = model.compose(inputs, model.predict(inputs).drawn).layers
    panels = {
        "clip": images,
        "landmarks": draw_poses(images, find_poses(model, clip), ()),
        "mask": to_images(layers.mask.expand_as(inputs), side),
        "background": to_images(layers.background, side),
    }
    caption = "The model finds landmarks, a mask and the background in a generated clip."
    return Picture(join([[*titled(column, title)] for title, column in panels.items()]), caption)


def show_portrait(model: zoo.Model) -> Picture:
    """Draw a portrait that a clip animates."""
    columns = zip(
        ("picture", "driving clip", "result"), animate_drawing(model, WIDTH // 3, NUM_FRAMES)
    )
    frames = join([[*titled([*map(Image.fromarray, each)], title)] for title, each in columns])
    return Picture(
        frames, "A drawn portrait takes over the lips, eyelids and head of a drawn clip."
    )


def show_video_points(model: zoo.Model, source: Source) -> Picture:
    """Draw the points in a video on a blank ground, beside a plot of their x over time."""
    is_named = model.keypoints["semantics"] == "annotated"
    crop = model.takes_crops and model.instance_detector is None
    count = NUM_FRAMES * (8 if crop else 1)  # the crop needs enough frames to see the background
    last = source.first_frame + source.step * count
    frames = list(VideoReader(source.name).pick(range(source.first_frame, last, source.step)))
    side = WIDTH // 3
    plot = Panel.blank(WIDTH - side, side)
    if model.task == "forecasting":
        detected, xy = forecast_landmarks(model, model.preprocess(frames).images)
        plot.curves(detected[..., 0], fill=GREY)
        plot.curves(xy[..., 0], model.context - 1)
        caption = (
            f"The model sees {model.context} frames of a test clip, and predicts the landmarks of "
            "the others. The plot has their x, in colour as predicted and in grey as detected."
        )
    else:
        found = find_poses(model, frames, crop=crop, min_score=MIN_SCORE if is_named else 0)
        xy = fit_to_square(found[:NUM_FRAMES])
        plot.curves(xy[..., 0])
        caption = "The model's points in a test clip of its recording, and their x over time."
        if is_named:
            caption += f" Points with a score below {MIN_SCORE} are left out."
    edges, remark = find_edges(model, xy) if source.has_limbs else ((), "")
    ground = [Image.new("RGB", (side, side), GROUND)] * NUM_FRAMES
    poses = draw_poses(ground, (xy + 1) * side / 2, edges)
    plots = [*titled([plot.finish()], "x over time")] * NUM_FRAMES
    return Picture(join([poses, plots]), f"{caption} {HIDDEN} {remark}")


def show_image_points(model: zoo.Model, source: Source) -> Picture:
    """Draw the points in four evenly spaced images of a folder, on a blank ground."""
    xy, side = find_poses(model, source.name, fps=None), WIDTH // 4
    edges, remark = find_edges(model, xy)
    panels = []
    for pose in xy[np.linspace(0, len(xy) - 1, 4).astype(int)]:
        panels.append(Panel.blank(side, side))
        panels[-1].pose((fit_to_square(pose[None]) + 1) * side / 2, edges)
    caption = f"The model's points in four test images. {HIDDEN} {remark}"
    return Picture([side_by_side([panel.finish() for panel in panels])], caption)


def fit_to_square(xy: Array) -> Array:
    """Shift and scale points (T, K, 2) so that they fill most of [-1, 1]."""
    low, high = np.nanmin(xy, axis=(0, 1)), np.nanmax(xy, axis=(0, 1))
    return 0.85 * (2 * xy - low - high) / (high - low).max()


def to_images(frames: torch.Tensor, side: int) -> list[Image.Image]:
    """Return frames (T, 3, H, W) in [0, 1] as square images."""
    arrays = (255 * frames.clamp(0, 1)).round().byte().permute(0, 2, 3, 1).numpy()
    return [Image.fromarray(each).resize((side, side), Image.Resampling.BICUBIC) for each in arrays]


def titled(images: Sequence[Image.Image], title: str) -> Iterator[Image.Image]:
    """Yield copies of images with a title in their corner."""
    font = ImageFont.load_default(13)
    for image in images:
        canvas = ImageDraw.Draw(copy := image.copy())
        canvas.rectangle((0, 0, canvas.textlength(title, font) + 10, 19), GROUND)
        canvas.text((5, 2), title, "white", font)
        yield copy


def join(columns: Sequence[Sequence[Image.Image]]) -> list[Image.Image]:
    """Return the frames of several animations side by side."""
    return [side_by_side(images) for images in zip(*columns, strict=True)]


@torch.no_grad()
def draw_picture(model: zoo.Model, source: Source) -> Picture:
    """Return the picture that suits a model and its source."""
    if source.name == FACES:
        return show_portrait(model)
    if source.name == WALKERS:
        return show_forecast(model)
    if source.name == GESTURES and model.keypoints["semantics"] == "annotated":
        return show_poses(model, source)
    if source.name == GESTURES:
        return show_layers(model, source.name)
    if finds_subject(model) and source.name in GENERATORS:
        return show_renders(model, source.name)
    if source.name == TREADMILL:
        frames, caption = show_renders(model, source.name)
        return Picture(frames, f"{caption} {DRAWN}")
    if source.name not in GENERATORS:
        return (show_image_points if Path(source.name).is_dir() else show_video_points)(
            model, source
        )
    # A model of a real recording would render the look of that recording.
    renders = model.entry.scope == SCOPES[0] and model.keypoints["semantics"] != "annotated"
    return show_renders(model, source.name) if renders else show_poses(model, source)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", metavar="NAME", nargs="*", help="a bundled model")
    text = f"{', '.join(GENERATORS)}, a test video or a folder of test images"
    parser.add_argument("--source", help=f"{text}; default: by the model's dataset or keypoints")
    parser.add_argument("--recordings", metavar="DIR", type=Path, help="as for make_entry.py")
    args = parser.parse_args()
    digests = {
        entry.name: digest_files([entry.folder / "model.safetensors"])
        for entry in zoo.list()
        if entry.provider == BUILTIN_PROVIDER and entry.weights == "bundled" and entry.folder
    }
    if unknown := set(args.names) - set(digests):
        parser.error(f"no bundled model is named {', '.join(sorted(unknown))}")
    index = json.loads(INDEX.read_bytes()) if INDEX.is_file() else {}
    outdated = [name for name in digests if index.get(name, {}).get("weights") != digests[name]]
    for name in args.names or outdated:
        model = zoo.load(name)
        try:
            source = Source(args.source) if args.source else choose_source(model, args.recordings)
            (first, *later), caption = draw_picture(model, source)
        except (OSError, ValueError) as error:
            raise SystemExit(f"{name}: {error}") from error
        file = PREVIEWS / f"{name}.webp"
        first.save(file, save_all=True, append_images=later, duration=FRAME_MS, **WEBP_OPTIONS)
        index[name] = {"caption": caption.strip(), "weights": digests[name]}
        INDEX.write_text(json.dumps(index, indent=2, sort_keys=True) + "\n", "utf-8", newline="\n")
        print(f"{file}: {file.stat().st_size / 1000:.0f} kB, from {source.name}")
    subprocess.run([sys.executable, ROOT / "tools/docs/generate_reference.py"], check=True)


if __name__ == "__main__":
    main()
