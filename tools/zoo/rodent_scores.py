"""Score a model on DeepLabCut's mouse in an open field, which no bundled model has learned.

    python tools/zoo/rodent_scores.py MODEL FOLDER [--variants NAME ...] [--presence CLIPS]

FOLDER is DeepLabCut's example, with CollectedData.csv. The score is the share of the labelled
points that the model's first animal has within a tenth of the body's length, in whole frames. That
length is the median distance from the snout to the base of the tail. A missing point is wrong.
With --presence, it also counts false and missed animals in generated clips where they come and go.
"""

import argparse
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

import cv2
import numpy as np
from recordings import Array, read_labels

import zoo
from components.data.media.images import read_image
from components.datasets.rodents import write_clip
from components.visualization.images import write_png
from zoo.tracking.fewshot.training.warm_start import match_keypoints

THRESHOLD = 0.1  # body lengths
VARIANTS: dict[str, Callable[[Array], Array]] = {
    "as recorded": lambda image: image,
    "inverted": lambda image: 255 - image,
    "half the size": lambda image: cv2.resize(image, None, None, 0.5, 0.5, cv2.INTER_AREA),
    "twice the size": lambda image: cv2.resize(image, None, None, 2, 2, cv2.INTER_CUBIC),
}


def find_correct(model: zoo.Model, folder: Path, variant: str) -> Array:
    """Return whether each point (frames, 4) is found: the snout, both ears and the tail base."""
    names, files, xy = read_labels(folder / "CollectedData.csv")
    with tempfile.TemporaryDirectory() as frames:
        for number, file in enumerate(files):
            changed = VARIANTS[variant](image := read_image(folder / file))
            write_png(Path(frames, f"{number:04d}.png"), changed)
        tracks = zoo.predict(model, frames)
    columns = list(match_keypoints(names, tracks.names).values())
    found = (tracks.xy[:, 0, columns] + 0.5) * len(image) / len(changed) - 0.5
    length = np.median(np.linalg.norm(xy[:, 0] - xy[:, -1], axis=-1))
    correct: Array = np.linalg.norm(found - xy, axis=-1) < THRESHOLD * length
    return correct


def score(
    model: zoo.Model, folder: Path, variants: Sequence[str] = (*VARIANTS,)
) -> dict[str, float]:
    """Return the share of correct points in each variant of the frames."""
    return {name: round(float(find_correct(model, folder, name).mean()), 3) for name in variants}


def score_presence(model: zoo.Model, clips: int, apparatus: bool) -> dict[str, float]:
    """Return the shares of empty frames with an animal, and of present animals that are missed.

    Every second clip has two animals. Each is empty at first, and again in its middle.
    """
    true, found = [], []
    for seed in range(clips):
        absent = [{*range(20), *range(70, 90)}, {*range(35), *range(60, 90)}][: 1 + seed % 2]
        with tempfile.TemporaryDirectory() as folder:
            xy = write_clip(
                video := Path(folder, "clip.mp4"),
                frames=130,
                size=(320, 240),
                body_length=45,
                animals=len(absent),
                apparatus=apparatus,
                absent=absent,
                seed=seed,
            )
            tracks = zoo.predict(model, video, num_individuals=len(absent))
        true.append(np.isfinite(xy).any(axis=(2, 3)).sum(axis=1))
        found.append(np.isfinite(tracks.xy).any(axis=(2, 3)).sum(axis=1))
    there, seen = np.concatenate(true), np.concatenate(found)
    false, missed = (seen[there == 0] > 0).mean(), (there - seen).clip(0).sum() / there.sum()
    return {"false": round(float(false), 4), "missed": round(float(missed), 4)}


def describe(data: Path, run: Path) -> str:
    """Return what the card says of a run's scores; ``data`` has the folder open_field."""
    scores = score(zoo.load(run), data / "open_field")
    listed = ", ".join(f"{value:.2f} {variant}" for variant, value in scores.items())
    return (
        "**It is tested in another lab**, on the 58 labelled frames of DeepLabCut's mouse in an "
        "open field, which it never learned from. The share of snouts, ears and tail bases within "
        f"a tenth of the body's length is {listed} (`tools/zoo/rodent_scores.py`). The place of "
        "the ears' points was chosen after looking at these frames. The manual's page "
        '"People and rodents" adds pairs on bedding, and a mouse with a microscope.'
    )


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("model", metavar="MODEL")
    parser.add_argument("folder", metavar="FOLDER", type=Path)
    parser.add_argument("--variants", nargs="+", choices=VARIANTS, default=[*VARIANTS])
    parser.add_argument("--presence", metavar="CLIPS", type=int, default=0)
    args = parser.parse_args()
    print(score(model := zoo.load(args.model), args.folder, args.variants))
    for apparatus in (False, True) if args.presence else ():
        print(f"{apparatus=}", score_presence(model, args.presence, apparatus))


if __name__ == "__main__":
    main()
