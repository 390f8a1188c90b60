"""Make the README's animation and the guides' pictures: `python tools/docs/make_figures.py`.

Bundled models on generated images that no model was trained on; about a minute on one CPU core. The
clips are fixed by number and nothing is chosen frame by frame.
"""

from __future__ import annotations

from pathlib import Path

import cv2
import numpy as np
import torch
from PIL import Image, ImageDraw, ImageFont
from torch import Tensor
from torch.nn import functional as F

import registry
import zoo
from components.data.rodents.body import KEYPOINT_NAMES
from components.data.rodents.coats import COATS
from components.data.rodents.scenes import Scene
from components.datasets.figures import Figures
from components.datasets.puppets import Puppets
from components.ops.grid import to_pixels
from components.visualization.images import to_uint8
from components.visualization.landmarks import make_palette, overlay

FIGURES = Path(__file__).resolve().parents[2] / "docs/figures"
CLIPS = ((4, 11), (8, 9))  # test clips: the video, and the one whose first frame is animated
NUM_FRAMES = 32
TRUNK = KEYPOINT_NAMES.index("trunk")
CELL_PX, GAP_PX, TITLE_PX = 124, 4, 22
TITLES = (
    "video",
    "named joints",
    "landmarks",
    "mask",
    "background",
    "another image",
    "in that pose",
)


def main(folder: Path = FIGURES) -> None:
    """Write puppets.gif, rodents.png and figures.png into a folder."""
    keypointgan, factorized = map(zoo.load, ("keypointgan-puppets", "factorized-puppets"))
    puppets = registry.build({"type": "datasets/puppets", "split": "test"})
    rows = []
    for number, other in CLIPS:
        video, source = load_clip(puppets, number), load_clip(puppets, other)[0]
        drawn = factorized.predict(video).drawn
        layers = factorized.compose(video[:1].expand_as(video), drawn).layers
        joints, landmarks = (m.predict(video).landmarks.xy for m in (keypointgan, factorized))
        columns = [
            to_cells(video),
            [overlay(image, xy, keypointgan.limbs()) for image, xy in zip(enlarge(video), joints)],
            [draw_dots(image, xy) for image, xy in zip(to_cells(video), landmarks)],
            to_cells(layers.mask),
            to_cells(layers.background),
            to_cells(source.expand_as(video)),
            to_cells(factorized.transfer(source, video)),
        ]
        rows.append(columns)
    folder.mkdir(exist_ok=True)
    # Play forwards and backwards. With one palette, unchanged pixels are not stored again.
    order = [*range(0, NUM_FRAMES, 2), *range(NUM_FRAMES - 3, 0, -2)]
    pages = [compose_frame(rows, t) for t in order]
    palette = pages[0].quantize(255, Image.Quantize.MEDIANCUT)
    first, *later = [page.quantize(palette=palette, dither=Image.Dither.NONE) for page in pages]
    first.save(folder / "puppets.gif", save_all=True, append_images=later, duration=110, loop=0)
    draw_rodents().save(folder / "rodents.png", optimize=True)
    people, horses = Figures(image_size=160), Figures(image_size=160, skeleton="horse", azimuth=70)
    drawings = [*map(people.image, (3, 8, 9, 12)), *map(horses.image, (1, 10))]
    Image.fromarray(np.hstack(drawings)).save(folder / "figures.png", optimize=True)


def draw_rodents() -> Image.Image:
    """Return a generated rodent of each coat, with the points that ``named-rodent-v2`` finds."""
    model, cells = zoo.load("named-rodent-v2"), []
    for number, coat in enumerate(COATS):
        scene = Scene((6, number), (CELL_PX,) * 2, 1, (54, 56), (1, 1), [TRUNK], coat)
        image = scene.render(0).image
        cells.append(draw_dots(image.copy(), model.predict(image).landmarks.xy[0], 0.6))
    return Image.fromarray(np.hstack(cells))


def load_clip(puppets: Puppets, number: int) -> Tensor:
    """Return the frames of a clip, (T, 3, H, W) in [0, 1]."""
    frames = [puppets.image(number * NUM_FRAMES + t) for t in range(NUM_FRAMES)]
    return torch.from_numpy(np.stack(frames)).permute(0, 3, 1, 2).float() / 255


def enlarge(images: Tensor) -> Tensor:
    """Return images at the size of a cell."""
    return F.interpolate(images, size=(CELL_PX, CELL_PX), mode="bicubic", antialias=True)


def to_cells(images: Tensor) -> list[np.ndarray]:
    """Return images (T, 1 or 3, H, W) in [0, 1] as uint8 arrays of a cell's size."""
    return [to_uint8(image) for image in enlarge(images)]


def draw_dots(image: np.ndarray, xy: Tensor, size: float = 1.0) -> np.ndarray:
    """Return an image with landmarks (K, 2) as dots with a white rim."""
    points = (to_pixels(xy, CELL_PX, CELL_PX) * 16).round().int().tolist()  # 4 fractional bits
    for point, colour in zip(points, make_palette(len(points)).tolist()):
        for radius, fill in ((62, (255, 255, 255)), (44, colour)):
            cv2.circle(image, point, round(size * radius), fill, -1, cv2.LINE_AA, 4)
    return image


def compose_frame(rows: list[list[list[np.ndarray]]], t: int) -> Image.Image:
    """Return frame t of every column of every row, under the titles."""
    step = CELL_PX + GAP_PX
    page = Image.new(
        "RGB", (len(TITLES) * step - GAP_PX, TITLE_PX + len(rows) * step - GAP_PX), "white"
    )
    draw, font = ImageDraw.Draw(page), ImageFont.load_default(13)
    for x, title in enumerate(TITLES):
        draw.text((x * step + CELL_PX / 2, TITLE_PX / 2), title, (40, 40, 40), font, "mm")
        for y, columns in enumerate(rows):
            page.paste(Image.fromarray(columns[x][t]), (x * step, TITLE_PX + y * step))
    return page


if __name__ == "__main__":
    main()
