"""Run the commands of the README and the guides with the installed keypoint-zoo, briefly.

Usage: python .github/readme_commands.py [FOLDER]

The input is a generated clip. The outputs are kept in FOLDER, which must not exist yet; by default
they are deleted.
"""

import csv
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import cv2
import numpy as np

FRAMES = 40
SHORT = "train.iterations=4 train.batch_size=2"
COMMANDS = {  # arguments -> a file that the command must write
    "--help": None,
    "prepare --list": None,
    "prepare video clip.mp4": "data/video",
    f"train factorized_video --cfg-options {SHORT}": "work_dirs/factorized_video/last.pth",
    "predict work_dirs/factorized_video data/video --out results": "results",
    "predict work_dirs/factorized_video clip.mp4 --crop --out cropped": (
        "cropped/clip_landmarks.mp4"
    ),
    # without the regressor that it starts from, which would be trained at full length
    f"train keypointgan_puppets --cfg-options {SHORT} evaluate.max_items=8 evaluate.fit_items=40 "
    "train.init={}": ("work_dirs/keypointgan_puppets/last.pth"),
    "animate fomm-puppets photo.jpg clip.mp4 --out moved.mp4 --best-frame --side-by-side": (
        "moved.mp4"
    ),
    "swap factorized-puppets photo.jpg other.jpg --out swapped.png": "swapped.png",
    "forecast forecast-puppets clip.mp4 --out next.mp4": "next.mp4",
    "pull factorized-puppets --dest models/puppets": "models/puppets/manifest.json",
}
PYTHON = f"""
import zoo
model = zoo.load("work_dirs/factorized_video")
xy = model.predict(["photo.jpg", "other.jpg"]).landmarks.xy
assert xy.shape == (2, 16, 2) and xy.isfinite().all(), xy
tracks = zoo.predict(model, "clip.mp4", crop=True)
assert tracks.xy.shape == ({FRAMES}, 1, 16, 2), tracks.xy.shape
"""


def write_inputs(folder: Path) -> None:
    """Write clip.mp4, in which an ellipse circles on a still background, and two of its frames."""
    noise = np.random.default_rng(0).integers(140, 200, (12, 16, 3), dtype=np.uint8)
    background = cv2.resize(noise, (160, 120))
    codec = cv2.VideoWriter.fourcc(*"mp4v")
    writer = cv2.VideoWriter(str(folder / "clip.mp4"), codec, 25, (160, 120))
    for index, angle in enumerate(np.linspace(0, 2 * np.pi, FRAMES)):
        center = (int(80 + 45 * np.cos(angle)), int(60 + 30 * np.sin(angle)))
        frame = background.copy()
        cv2.ellipse(frame, center, (8, 16), np.degrees(angle), 0, 360, (30, 30, 60), -1)
        writer.write(frame)
        if name := {0: "photo.jpg", 10: "other.jpg"}.get(index):
            cv2.imwrite(str(folder / name), frame)
    writer.release()


def run_all(folder: Path) -> list[str]:
    """Run every command in a folder, also after a failure; return what failed."""
    program = shutil.which("keypoint-zoo")
    if program is None:
        return ["keypoint-zoo is not on the PATH; install the wheel first"]
    write_inputs(folder)
    failures = []
    for arguments, output in COMMANDS.items():
        sys.stderr.write(f"\n$ keypoint-zoo {arguments}\n")
        if status := subprocess.run([program, *arguments.split()], cwd=folder).returncode:
            failures.append(f"{arguments}: exit status {status}")
        elif output and not (folder / output).exists():
            failures.append(f"{arguments}: {output} is missing")
    if subprocess.run([sys.executable, "-c", PYTHON], cwd=folder).returncode:
        failures.append("zoo.load and predict from Python")
    if not failures:
        with (folder / "cropped/clip_landmarks.csv").open(encoding="utf-8", newline="") as file:
            frames = {row["file"] for row in csv.DictReader(file)}
        if len(frames) != FRAMES:
            failures.append(f"the CSV has {len(frames)} frames instead of {FRAMES}")
    return failures


def main() -> None:
    """Exit with status 1 and a list of the failures, if there are any."""
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(sys.argv[1]) if len(sys.argv) > 1 else Path(temporary, "readme")
        folder.mkdir(parents=True)
        failures = run_all(folder)
    if failures:
        sys.exit("\n".join(f"FAILED {failure}" for failure in failures))
    sys.stderr.write("\nAll commands succeeded.\n")


if __name__ == "__main__":
    main()
