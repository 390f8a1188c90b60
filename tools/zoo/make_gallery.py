"""Draw the pictures of the gallery, docs/results/models.md, and write that page again.

    python tools/zoo/make_gallery.py [NAME ...] [--source SOURCE]

Without names, it draws each bundled model that has no picture yet, or whose weights have changed.
Models are shown on generated clips, so that no frame of a recording is published. All models get
the same clips, and no frame is left out. Look at a new picture, and give another --source if the
model does not work on the one that was taken. Add that source to `SOURCES`, so that it is taken
again.
"""

import argparse
import json
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch
from drawn_cat import draw_cat
from make_portraits import animate_drawing
from PIL import Image, ImageDraw, ImageFont
from preview_clips import draw_person, draw_walker
from previews import (
    GROUND,
    Array,
    Edges,
    Panel,
    side_by_side,
    to_tensor,
)
from talking_face import iter_talking_face

import zoo
from components.data.synthetic.rodents.scenes import Scene
from components.datasets.puppets import Puppets
from components.rendering.methods import finds_subject
from components.visualization.images import to_uint8
from registry.io.provenance import digest_files
from zoo.catalog.entry import BUILTIN_PROVIDER

ROOT = Path(__file__).resolve().parents[2]
PREVIEWS = ROOT / "docs/results/previews"
INDEX = PREVIEWS / "index.json"  # by name: the caption of a picture, and the digest of the weights
FACES, GESTURES, WALKERS = "drawn faces", "gesturing figures", "walking figures"
CATS = "drawn cats"
GENERATORS = ("rodents", "figures", "puppets", FACES, CATS, GESTURES, WALKERS)
# the models that are not shown on the generator of their dataset
SOURCES = {
    **dict.fromkeys(("flow-portraits", "fomm-faces-flow"), FACES),
    **dict.fromkeys(("keypointgan-faces", "factorized-faces"), FACES),
    "keypointgan-cats": CATS,
    "keypointgan-upper-body": GESTURES,
    "forecast-people": WALKERS,
}
NUM_SEEN, NUM_FORECAST = 12, 24
RODENT_LOOKS = (("black", "plain"), ("white", "dark"), ("brown", "bedding"))  # coat and floor
FACE_LOOKS = (
    {},
    {"skin": (130, 85, 60), "hair": (25, 20, 20), "backdrop": (215, 205, 175)},
    {"skin": (230, 190, 165), "hair": (170, 120, 60), "shirt": (70, 130, 90)},
)
NUM_FRAMES, TRAIL_FRAMES, FRAME_MS = 24, 8, 110
MANY_POINTS = 40  # so many get smaller dots
WIDTH = 720  # of a picture, in pixels
# The pictures are in the repository. Without keyframes, a frame stores only what has changed.
WEBP_OPTIONS = {"quality": 45, "kmax": 0}


class Picture(NamedTuple):
    """The frames of an animation, or a single one."""

    frames: list[Image.Image]
    caption: str


def choose_source(model: zoo.Model) -> str:
    """Return the generator that a model is shown on.

    Raises:
        ValueError: none is listed for it, and it has not learned from one.
    """
    source = SOURCES.get(model.entry.name, model.entry.dataset)
    if source not in GENERATORS:
        raise ValueError(f"give --source, one of {', '.join(GENERATORS)}")
    return source


def generate_clip(generator: str, number: int, side: int, model: zoo.Model) -> Array:
    """Return a clip (T, side, side, 3) of one subject, which no model has learned from."""
    if generator == "rodents":
        coat, floor = RODENT_LOOKS[number % 3]
        length = side / 3.4
        scene = Scene(
            (7, number), (side, side), 3 * NUM_FRAMES, (length, length), (1, 1), None, coat, floor
        )
        return np.stack([scene.render(3 * t).image for t in range(NUM_FRAMES)])
    if generator == FACES:
        return np.stack(list(iter_talking_face(side, NUM_FRAMES, **FACE_LOOKS[number % 3])))
    if generator == CATS:
        return np.stack([draw_cat(number, side, t / NUM_FRAMES) for t in range(NUM_FRAMES)])
    if generator == WALKERS:
        return draw_walker(number, (3 * side // 2, side), NUM_FRAMES)
    if generator in ("figures", GESTURES):
        return draw_person(number, side, NUM_FRAMES, upper_body=generator == GESTURES)
    clips = Puppets(split="test", image_size=side, frames_per_clip=NUM_FRAMES)
    return np.stack([clips.image((4 + number) * NUM_FRAMES + t) for t in range(NUM_FRAMES)])


def find_poses(model: zoo.Model, frames: Any, **options: Any) -> Array:
    """Return the points (T, K, 2) in pixels, as ``keypoint-zoo predict`` finds them."""
    given = None if model.instance_detector is None else 1
    return zoo.predict(model, frames, num_individuals=given, **{"fps": 10, **options}).xy[:, 0]


def draw_poses(images: Sequence[Image.Image], xy: Array, edges: Edges) -> list[Image.Image]:
    """Return T images with the poses (T, K, 2) and their trails."""
    panels = [Panel(image) for image in images]
    for t, panel in enumerate(panels):
        radius = 3.5 if xy.shape[1] < MANY_POINTS else 1.6
        panel.pose(xy[max(t + 1 - TRAIL_FRAMES, 0) : t + 1], edges, radius)
    return [panel.finish() for panel in panels]


def show_poses(model: zoo.Model, generator: str) -> Picture:
    """Draw the points in three generated clips."""
    clips = [generate_clip(generator, number, WIDTH // 3, model) for number in range(3)]
    poses = [find_poses(model, frames) for frames in clips]
    edges = model.keypoints["edges"]
    columns = [
        draw_poses([*map(Image.fromarray, frames)], xy, edges) for frames, xy in zip(clips, poses)
    ]
    subjects = generator if generator in (FACES, CATS) else f"generated {generator}"
    caption = f"The model's points and their trails, in three clips of {subjects}."
    return Picture(join(columns), caption)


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


def show_portrait(model: zoo.Model) -> Picture:
    """Draw a portrait that a clip animates."""
    columns = zip(
        ("picture", "driving clip", "result"), animate_drawing(model, WIDTH // 3, NUM_FRAMES)
    )
    frames = join([[*titled([*map(Image.fromarray, each)], title)] for title, each in columns])
    return Picture(frames, "A drawn portrait follows the lips and the head of a drawn clip.")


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
def draw_picture(model: zoo.Model, generator: str) -> Picture:
    """Return the picture that suits a model and its generator."""
    if generator == FACES and model.task != "keypoint-detection":
        return show_portrait(model)
    if generator in (FACES, CATS):
        return show_poses(model, generator)
    if generator == WALKERS:
        return show_forecast(model)
    if model.keypoints["semantics"] == "annotated" and not finds_subject(model):
        return show_poses(model, generator)
    return show_renders(model, generator)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", metavar="NAME", nargs="*", help="a bundled model")
    parser.add_argument("--source", choices=GENERATORS, help="default: by the model's dataset")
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
            source = args.source or choose_source(model)
            (first, *later), caption = draw_picture(model, source)
        except (OSError, ValueError) as error:
            raise SystemExit(f"{name}: {error}") from error
        file = PREVIEWS / f"{name}.webp"
        first.save(file, save_all=True, append_images=later, duration=FRAME_MS, **WEBP_OPTIONS)
        index[name] = {"caption": caption, "weights": digests[name]}
        INDEX.write_text(json.dumps(index, indent=2, sort_keys=True) + "\n", "utf-8", newline="\n")
        print(f"{file}: {file.stat().st_size / 1000:.0f} kB, from {source}")
    subprocess.run([sys.executable, ROOT / "tools/docs/generate_reference.py"], check=True)


if __name__ == "__main__":
    main()
