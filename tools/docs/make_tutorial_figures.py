"""Run tutorials and draw their pictures: `python tools/docs/make_tutorial_figures.py DIR [NAME]`.

The blocks of each page run in a folder of that name in DIR, where a later call finds the finished
trainings. `fit` repeats the steps of tutorial_plan.json, which `--minutes 2` chose on one core, so
that the pictures do not depend on the machine's load. Nothing is uploaded. The screenshot needs
Playwright, and Chromium on the PATH.
"""

import argparse
import json
import os
import re
import runpy
import shlex
import shutil
import sys
import tempfile
import threading
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import cv2
import matplotlib.pyplot as plt
import numpy as np
from make_notebook import PARTS, TUTORIALS
from PIL import Image

from components.data.media.frame_iterators import iter_video_frames
from components.visualization.landmarks import make_palette
from zoo.cli import main as run_command
from zoo.cli.web_server import create_server
from zoo.tracking.annotate.serving import PAGE
from zoo.tracking.annotate.session import AnnotationSession

FIGURES = TUTORIALS / "figures"
PLAN = Path(__file__).resolve().with_name("tutorial_plan.json")
WIDTH_PX, GAP_PX = 960, 6
BASELINES = {
    "ridge_blob": "ridge on the blob",
    "ridge_pixels": "ridge on pixels",
    "predict_mean": "mean pose",
    "untrained": "your method, untrained",
    "nearest_frame": "nearest frame",
}
METHOD_PARTS = {  # x, y, and what it leads to
    "driving frame": (0, 1, ["encoder\n(yours)"]),
    "encoder\n(yours)": (1, 1, ["bottleneck"]),
    "bottleneck": (2, 1, ["rasterizer"]),
    "rasterizer": (3, 1, ["decoder"]),
    "source frame": (0, 0, ["appearance\nencoder"]),
    "appearance\nencoder": (2, 0, ["decoder"]),
    "decoder": (3, 0, ["compositor"]),
    "compositor": (4, 0, ["redrawn\ndriving frame"]),
    "redrawn\ndriving frame": (5, 0, []),
}
METHOD_RESULTS = {
    "encoder\n(yours)": "heatmaps",
    "bottleneck": "landmarks",
    "rasterizer": "a blob for each",
    "appearance\nencoder": "a code per landmark",
    "decoder": "the figure",
    "compositor": "adds the background",
}


def run_page(name: str) -> dict[str, Any]:
    """Run the blocks of a tutorial in the current folder; return the variables of its Python."""
    variables: dict[str, Any] = {}
    for part in PARTS.finditer((TUTORIALS / f"{name}.md").read_text(encoding="utf-8")):
        if part["mark"] or part["language"] not in ("python", "bash"):
            continue
        if part["language"] == "bash":
            for line in part["code"].replace("\\\n", "").splitlines():
                run_line(re.sub(r"^(keypoint-zoo|python -m zoo) ", "", line))
        elif file := re.match(r"# (\w+\.py)\n", part["code"]):
            Path(file[1]).write_text(part["code"], encoding="utf-8")
        else:
            variables = run_python(part["code"], variables)
    return variables


def run_python(code: str, variables: dict[str, Any]) -> dict[str, Any]:
    """Run a block with the variables of those before it, and return them with its own."""
    Path("block.py").write_text(code, encoding="utf-8")
    return runpy.run_path("block.py", variables)


def run_line(line: str) -> None:
    """Run a command of keypoint-zoo, except an upload."""
    words = shlex.split(
        re.sub(r"--minutes \d+", lambda _: f"--plan {shlex.quote(str(PLAN))}", line)
    )
    if words[0] == "train" and Path(words[words.index("--work-dir") + 1], "last.pth").is_file():
        words.append("--resume")
    if words[0] != "push" and run_command(words):
        raise SystemExit(f"failed: keypoint-zoo {line}")


def read(path: str | Path) -> np.ndarray:
    return np.asarray(Image.open(path).convert("RGB"))


def frames(video: str, numbers: Sequence[int]) -> list[np.ndarray]:
    return [frame for t, frame in enumerate(iter_video_frames(Path(video))) if t in numbers]


def save(name: str, *rows: Sequence[np.ndarray]) -> None:
    """Write rows of images, all of one shape, as a picture of the manual's width."""
    count, (height, width) = len(rows[0]), rows[0][0].shape[:2]
    cell = (WIDTH_PX + GAP_PX) // count - GAP_PX
    size = (cell, round(cell * height / width))
    step_x, step_y = (side + GAP_PX for side in size)
    sheet = Image.new("RGB", (count * step_x - GAP_PX, len(rows) * step_y - GAP_PX), "white")
    for y, row in enumerate(rows):
        for x, image in enumerate(row):
            resized = Image.fromarray(image).resize(size, Image.Resampling.LANCZOS)
            sheet.paste(resized, (x * step_x, y * step_y))
    sheet.save(FIGURES / name, quality=88, subsampling=0, optimize=True)


def screenshot(data: str, labels: str) -> np.ndarray:
    """Return the labelling page, on a laptop's screen, with imported labels."""
    from playwright.sync_api import sync_playwright

    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        copy = shutil.copytree(data, Path(folder, "set"))
        with (
            closing(AnnotationSession(copy, num_frames=1, labels=labels)) as session,
            create_server(PAGE, session.handle_request) as server,
        ):
            threading.Thread(target=server.serve_forever, daemon=True).start()
            browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
            page = browser.new_page(viewport={"width": 1366, "height": 640})
            page.set_default_timeout(120_000)
            page.goto(server.address)
            page.locator("#frames .labelled").nth(1).click()
            page.wait_for_event("requestfinished", lambda request: "/detail/0/40" in request.url)
            page.wait_for_timeout(2000)  # until it is decoded and drawn
            page.screenshot(path="annotate.png")
            browser.close()
            server.shutdown()
    return read("annotate.png")


def draw_track(variables: dict[str, Any]) -> None:
    save("track-video.jpg", frames("mouse.mp4", (20, 260, 500)))
    save("track-crops.jpg", [read("data/mouse/sheets/mouse.png")])
    save("track-annotate.jpg", [screenshot("data/mouse", "clicks.csv")])
    column = read("work_dirs/mouse/training.png")[-6 * 128 :, :128]  # without its title
    save("track-training.jpg", np.split(column, 6))
    save("track-result.jpg", frames("results/mouse_landmarks.mp4", (20, 500)))
    shutil.copy("speed.png", FIGURES / "track-speed.png")
    distances = np.linalg.norm(variables["tracks"].xy - variables["truth"], axis=-1)
    print(f"mean distance from the true points: {np.nanmean(distances):.2f} pixels")
    print(f"points that are missing: {np.isnan(distances).mean():.1%}")


def draw_discover(variables: dict[str, Any]) -> None:
    moments = (0, 8, 16, 24, 31)
    save("discover-inputs.jpg", [*frames("dance.mp4", moments[:4]), read("picture.png")])
    save("discover-landmarks.jpg", frames("results/dance_landmarks.mp4", moments))
    save("discover-layers.jpg", np.split(read("layers.png"), 4, axis=1))
    save("discover-animation.jpg", frames("dance.mp4", moments), frames("moved.mp4", moments))


def draw_method(variables: dict[str, Any]) -> None:
    draw_method_parts()
    draw_method_score()
    panel = read(max(Path("work_dirs/my_method/panels").glob("*.png")))
    save("method-panel.jpg", [panel[: -3 * 128]])
    heatmaps = variables["model"].predict(variables["images"]).landmarks.prob[2, :5].numpy()
    heatmaps = plt.get_cmap("magma")(heatmaps / heatmaps.max((1, 2), keepdims=True), bytes=True)
    save("method-heatmaps.jpg", [variables["puppets"].image(2 * 32), *heatmaps[..., :3]])
    images = []
    for clip, points in enumerate(np.asarray(variables["pixels"])):
        image = cv2.resize(variables["puppets"].image(32 * clip), None, fx=4, fy=4)
        for xy, colour in zip(np.rint(4 * points + 1.5).astype(int), make_palette(len(points))):
            for radius, fill in ((8, [255] * 3), (6, colour.tolist())):
                cv2.circle(image, xy.tolist(), radius, fill, -1, cv2.LINE_AA)
        images.append(image)
    save("method-landmarks.jpg", images)


def draw_method_score() -> None:
    [row] = json.loads(Path("work_dirs/my_method/metrics.json").read_text(encoding="utf-8"))
    errors = {"your method": row["value"]}
    errors |= {title: row["baselines"][name] for name, title in BASELINES.items()}
    figure, axes = plt.subplots(figsize=(8, 2.4), layout="constrained")
    bars = axes.barh(list(errors), list(errors.values()), color=["C0", *["0.75"] * len(BASELINES)])
    axes.bar_label(bars, fmt="%.1f", padding=3)
    axes.invert_yaxis()
    axes.set_xlabel("error of the joints, in % of the image's side; less is better")
    axes.spines[["top", "right"]].set_visible(False)
    figure.savefig(FIGURES / "method-score.png")


def draw_method_parts() -> None:
    figure, axes = plt.subplots(figsize=(9.6, 2.3), layout="constrained")
    boxes = {}
    for name, (x, y, _) in METHOD_PARTS.items():
        colour = "#fde68a" if "yours" in name else "#dbeafe" if name in METHOD_RESULTS else "white"
        style = {"boxstyle": "round,pad=0.5", "facecolor": colour, "edgecolor": "0.4"}
        boxes[name] = axes.text(x, y, name, ha="center", va="center", bbox=style).get_bbox_patch()
        note = METHOD_RESULTS.get(name, "")
        axes.text(x, y + (0.42 if y else -0.42), note, ha="center", va="center", color="0.35")
    for name, (x, y, targets) in METHOD_PARTS.items():
        for target in targets:
            arrow = {"arrowstyle": "->", "patchA": boxes[name], "patchB": boxes[target]}
            axes.annotate("", METHOD_PARTS[target][:2], (x, y), arrowprops=arrow, zorder=5)
    axes.set(xlim=(-0.45, 5.45), ylim=(-0.55, 1.55))
    axes.set_axis_off()
    figure.savefig(FIGURES / "method-parts.png")


DRAW = {
    "track-your-animal": draw_track,
    "discover-and-animate": draw_discover,
    "build-a-method": draw_method,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", metavar="DIR", type=Path)
    parser.add_argument("name", metavar="NAME", nargs="?", choices=DRAW, help="default: all")
    args = parser.parse_args()
    root = args.folder.resolve()
    FIGURES.mkdir(exist_ok=True)
    for name in [args.name] if args.name else DRAW:
        (root / name).mkdir(parents=True, exist_ok=True)
        os.chdir(root / name)
        sys.path.insert(0, str(root / name))
        DRAW[name](run_page(name))


if __name__ == "__main__":
    main()
