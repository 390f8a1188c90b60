"""Draw the pictures of the README and the guides, from generated clips.

    python tools/zoo/make_figures.py [NAME ...] [--work DIR]

The clips are fixed by their numbers, and no frame is left out. `overview` runs the README's
commands on its clip, for some minutes. --work keeps these runs.
"""

import argparse
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
import torch
from handheld_clip import HEIGHT, WIDTH, draw_horse_clip
from make_gallery import (
    FRAME_MS,
    NUM_FORECAST,
    NUM_SEEN,
    ROOT,
    WEBP_OPTIONS,
    continue_clip,
    draw_poses,
    find_poses,
    join,
    titled,
    to_images,
)
from PIL import Image, ImageDraw, ImageFont
from preview_clips import draw_person, draw_walker
from previews import Array, Panel, colour, side_by_side, to_tensor

import zoo
from components.data.media.video_writer import write_video
from components.data.motion.windows import move_window
from components.data.store.reader import FrameStore
from components.data.synthetic.rodents.body import KEYPOINT_NAMES
from components.data.synthetic.rodents.coats import COATS
from components.data.synthetic.rodents.scenes import Scene
from components.datasets.figures import Figures
from zoo.cli import main as run_command

SIDE = 176  # of a panel, in pixels
TRUNK = KEYPOINT_NAMES.index("trunk")
PAPER_SIDE = 160
OVERVIEW_REDUCTION = 2  # of the clip's frames
CLICKED_JOINTS = {
    "nose": "nose",
    "withers": "withers",
    "tail": "tail_base",
    "elbow": "right_elbow",
    "hock": "right_hock",
}
Images = Sequence[Image.Image]


def with_titles(panels: Mapping[str, Images]) -> Images:
    """Return the frames of several animations side by side, each with its title."""
    return join([[*titled(frames, title)] for title, frames in panels.items()])


def run_readme(work: Path, clip: Array, joints: Mapping[str, Array]) -> None:
    """Run the README's commands; the true joints of the first frame stand in for the clicks."""
    work.mkdir(parents=True, exist_ok=True)
    if not (work / "clip.mp4").is_file():
        write_video(work / "clip.mp4", clip, 24)
    header = ",".join(f"{name}_{axis}" for name in CLICKED_JOINTS for axis in "xy")
    row = ",".join(f"{value:.1f}" for name in CLICKED_JOINTS.values() for value in joints[name][0])
    (work / "clicks.csv").write_text(f"file,{header}\nclip/000000,{row}\n", "utf-8")
    commands = (
        "prepare video {0}/clip.mp4 --out {0}/set",
        "train discovery_student --work-dir {0}/run --resume --cfg-options data.train.root={0}/set",
        "fit {0}/set --labels {0}/clicks.csv --out {0}/named",
    )
    for command in commands:
        with torch.enable_grad():
            if run_command([word.format(work) for word in command.split()]):
                raise SystemExit(f"failed: keypoint-zoo {command.format(work)}")


def with_points(frames: Images, tracks: zoo.Tracks, *, show_names: bool = False) -> Images:
    """Return the overview's reduced frames with the predicted points and their skeleton."""
    poses = (tracks.xy[:, 0] + 0.5) / OVERVIEW_REDUCTION - 0.5
    style = {"font": ImageFont.load_default(11), "stroke_width": 1, "stroke_fill": "black"}
    images = []
    for frame, pose in zip(frames, poses, strict=True):
        panel = Panel(frame)
        panel.pose(pose[None], tracks.edges, radius=3)
        images.append(panel.finish())
        if show_names:
            for name, (x, y) in zip(tracks.names, pose):
                ImageDraw.Draw(images[-1]).text((x, y - 6), name, anchor="ms", **style)
    return images


def draw_overview(work: Path) -> Images:
    """Return a clip from a moving camera, and what the README's commands find in it."""
    clip, joints = draw_horse_clip()
    run_readme(work, clip, joints)
    landmarks, points = (zoo.predict(work / name, work / "set") for name in ("run", "named"))
    frames = [Image.fromarray(frame).reduce(OVERVIEW_REDUCTION) for frame in clip]
    store = FrameStore(work / "set", 256)
    cutouts = []
    for t, frame in enumerate(frames):
        whole = (0, 0, WIDTH, HEIGHT)
        mask = move_window(store.subject_mask(0, t), store.window(0, t), whole, frame.size)
        opacity = Image.fromarray((255 * mask).astype(np.uint8))
        cutouts.append(Image.composite(frame, Image.new("RGB", frame.size, "gainsboro"), opacity))
    return with_titles(
        {
            "a clip": frames,
            "its mask, without labels": cutouts,
            "landmarks, without labels": with_points(frames, landmarks),
            "from one labelled frame": with_points(frames, points, show_names=True),
        }
    )


def draw_rodents() -> Images:
    """Return a generated rodent of each coat, with the points that ``named-rodent-v2`` finds."""
    model, panels = zoo.load("named-rodent-v2"), []
    for number, coat in enumerate(COATS):
        image = Scene((6, number), (124, 124), 1, (54, 56), (1, 1), [TRUNK], coat).render(0).image
        panels.append(Panel(Image.fromarray(image)))
        panels[-1].pose((model.predict(image).landmarks.xy.numpy() + 1) * 62 - 0.5, (), radius=3)
    return [side_by_side([panel.finish() for panel in panels])]


def draw_training_figures() -> Images:
    """Return people and horses as ``datasets/figures`` draws them."""
    people, horses = Figures(image_size=160), Figures(image_size=160, skeleton="horse", azimuth=70)
    drawings = [*map(people.image, (3, 8, 9, 12)), *map(horses.image, (1, 10))]
    return [Image.fromarray(np.hstack(drawings))]


def draw_arenas(frames: int = 90) -> Images:
    """Return four arenas in one frame, with the regions and the paths that ``predict`` finds."""
    look = ((SIDE, SIDE), 2 * frames, (42, 46), (1, 1), None, "black", "plain")
    scenes = [Scene((8, number), *look) for number in range(4)]
    clip = np.stack([np.hstack([s.render(2 * t).image for s in scenes]) for t in range(frames)])
    boxes = [(n * SIDE + 2, 2, (n + 1) * SIDE - 3, SIDE - 3) for n in range(len(scenes))]
    with TemporaryDirectory() as folder:
        regions = [
            {"name": f"arena{n}", "polygon": [[x, y], [u, y], [u, v], [x, v]]}
            for n, (x, y, u, v) in enumerate(boxes, 1)
        ]
        content = {"width": clip.shape[2], "height": SIDE, "regions": regions}
        (file := Path(folder, "rig.yaml")).write_text(str(content), "utf-8")
        xy = zoo.predict("named-rodent-v2", clip, regions=file, fps=15).xy
    panel = Panel(Image.fromarray(clip[-1]))
    for n, region in enumerate(regions):
        corners = np.array(region["polygon"], float)
        panel.line(np.concatenate([corners, corners[:1]]), colour(n, len(regions)), 2)
        panel.line(xy[:, n, TRUNK], colour(n, len(regions)), 1.5)
        panel.pose(xy[-1:, n], (), radius=2.5)
    return [panel.finish()]


def draw_papers() -> Images:
    """Return a person's layers, that person in another's poses, and a forecast of a walker."""
    model = zoo.load("factorized-people")
    frames = NUM_SEEN + NUM_FORECAST
    clip, photo = draw_person(1, PAPER_SIDE, frames), draw_person(0, PAPER_SIDE)[6:7]
    source, poses = to_tensor(photo), find_poses(model, photo)
    layers = model.renderer(source)(model.find_subject(source)).layers
    stills = {
        "joints": draw_poses([Image.fromarray(photo[0])], poses, model.limbs()),
        "mask": to_images(layers.mask.expand_as(source), PAPER_SIDE),
        "background": to_images(layers.background, PAPER_SIDE),
    }
    panels = {title: images * frames for title, images in stills.items()}
    panels["another person"] = [Image.fromarray(frame) for frame in clip]
    panels["in that pose"] = to_images(model.transfer(source[0], to_tensor(clip)), PAPER_SIDE)
    walker = draw_walker(2, (3 * PAPER_SIDE // 2, PAPER_SIDE), frames)
    return join([with_titles(panels), continue_clip(zoo.load("forecast-people"), walker)])


@torch.no_grad()
def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", metavar="NAME", nargs="*", help="a picture, without its suffix")
    parser.add_argument("--work", metavar="DIR", type=Path, default="work_dirs/figures")
    args = parser.parse_args()
    pictures: dict[str, Callable[[], Images]] = {
        "overview": partial(draw_overview, args.work / "overview"),
        "rodents": draw_rodents,
        "figures": draw_training_figures,
        "arenas": draw_arenas,
        "papers": draw_papers,
    }
    if unknown := set(args.names) - set(pictures):
        parser.error(f"no picture is named {min(unknown)}; choose from {', '.join(pictures)}")
    for name in args.names or pictures:
        first, *later = pictures[name]()
        file = ROOT / "docs/figures" / f"{name}.{'webp' if later else 'png'}"
        animation = {"save_all": True, "append_images": later, "duration": FRAME_MS}
        first.save(file, **(animation | WEBP_OPTIONS if later else {"optimize": True}))
        print(f"{file}: {file.stat().st_size / 1000:.0f} kB")


if __name__ == "__main__":
    main()
