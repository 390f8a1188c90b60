"""Score a model of people in whole images that no bundled model has learned from.

    python tools/zoo/person_scores.py MODEL RECORDINGS [--appearances]

RECORDINGS holds people_lsp and people_jhmdb, as recordings.py describes them. The score is
PCK: the share of joints within a fifth of the distance from the left shoulder to the right hip,
with left and right the person's own. Of several people, the one nearest to the labels is scored,
and a missing joint is wrong. With --appearances, it also scores generated figures of several skin
tones and clothes, in the poses of pose_prior_cmu.
"""

import argparse
import csv
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np
import yaml
from recordings import Array, read_labels

import zoo
from components.data.media.video import VideoReader
from components.data.synthetic.figures.skeleton import SHIPPED
from components.datasets.figures import Figures

THRESHOLD = 0.2  # of the torso
NUM_FIGURES = 100  # of each appearance
_LEGS = {"belly": [0, 0.6], "thigh": [0, 1], "shin": [0, 0.96]}
_TRUNK = {"chest": [0, 1], "belly": [0, 1], "trapezius": [0, 1]}
_SLEEVES = {"upper_arm": [0, 1], "forearm": [0, 0.92]}
_BLACK = {"colours": [[18, 18, 20]], "patterned": 0}
# What differs from the layers of person.yaml. All groups have the same poses and backdrops.
APPEARANCES: dict[str, dict[str, dict[str, Any]]] = {
    "light skin": {"skin": {"colours": [[246, 220, 200]]}},
    "medium skin": {"skin": {"colours": [[170, 114, 78]]}},
    "dark skin": {"skin": {"colours": [[66, 44, 34]]}},
    "shorts and no shirt": {
        "trousers": {"covers": [{"belly": [0, 0.6], "thigh": [0, 0.5]}]},
        "shirt": {"probability": 0},
    },
    "long sleeves and trousers": {
        "trousers": {"covers": [_LEGS]},
        "shirt": {"covers": [_TRUNK | _SLEEVES]},
    },
    "the same in black": {
        "trousers": {"covers": [_LEGS], **_BLACK},
        "shirt": {"covers": [_TRUNK | _SLEEVES], **_BLACK},
    },
    "the same, padded": {
        "trousers": {"covers": [_LEGS], "thickness": [0.045, 0.06]},
        "shirt": {"covers": [_TRUNK | _SLEEVES], "thickness": [0.045, 0.06]},
    },
}


def find_correct(
    tracks: zoo.Tracks, names: Sequence[str], xy: Array, frames: list[int] | None = None
) -> Array:
    """Return whether each labelled joint of poses (F, J, 2) is found, if the model has it.

    ``frames`` are those of the tracks that have the poses; by default, all.
    """
    torsos = xy[:, names.index("left_shoulder")] - xy[:, names.index("right_hip")]
    shared = [name for name in names if name in tracks.names]
    true = xy[:, [names.index(name) for name in shared]]
    found = tracks.xy[frames or slice(None)][:, :, [tracks.names.index(name) for name in shared]]
    errors = np.linalg.norm(found - true[:, None], axis=-1)
    errors = np.nan_to_num(errors / np.linalg.norm(torsos, axis=-1)[:, None, None], nan=1e3)
    nearest = errors[np.arange(len(errors)), errors.mean(axis=-1).argmin(axis=1)]
    correct: Array = nearest[np.isfinite(true[..., 0])] < THRESHOLD
    return correct


def score_photographs(model: zoo.Model, folder: Path) -> float:
    """Return the PCK on the test photographs of Leeds Sports Pose, in per cent."""
    names, files, xy = read_labels(folder / "labels.csv")
    rows = [row for row, file in enumerate(files) if "test_" in file]
    tracks = zoo.predict(model, [folder / files[row] for row in rows])
    return _per_cent(find_correct(tracks, names, xy[rows]))


def score_clips(
    model: zoo.Model, folder: Path, split: str = "test", as_videos: bool = False
) -> float:
    """Return the PCK on the labelled frames of JHMDB's clips, in per cent.

    With ``as_videos``, each whole clip is predicted; otherwise those frames, as unrelated images.
    """
    names, files, xy = read_labels(folder / "labels.csv")
    with (folder / "clips.csv").open(encoding="utf-8", newline="") as stream:
        clips = [folder / row["file"] for row in csv.DictReader(stream) if row["split"] == split]
    correct = []
    for clip in clips:
        rows = [row for row, file in enumerate(files) if Path(file).parent.name == clip.stem]
        numbers = [int(Path(files[row]).name) for row in rows]
        tracks = zoo.predict(model, clip if as_videos else list(VideoReader(clip).pick(numbers)))
        correct.append(find_correct(tracks, names, xy[rows], numbers if as_videos else None))
    return _per_cent(np.concatenate(correct))


def score_appearances(model: zoo.Model, poses: Path) -> dict[str, float]:
    """Return the PCK on generated figures of each of `APPEARANCES`, in per cent."""
    scores = {}
    for name, changes in APPEARANCES.items():
        skeleton = yaml.safe_load(SHIPPED["person"].read_bytes())
        for layer, change in changes.items():
            skeleton["layers"][layer] |= change
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "person.yaml")
            file.write_text(yaml.safe_dump(skeleton, sort_keys=False), encoding="utf-8")
            figures = Figures(split="test", skeleton=str(file), poses=str(poses), figures=(1, 1))
        frames = [figures.render(index) for index in range(NUM_FIGURES)]
        tracks = zoo.predict(model, [frame.image for frame in frames], num_individuals=1)
        xy = np.stack([frame.xy[0] for frame in frames])
        scores[name] = _per_cent(find_correct(tracks, figures.keypoint_names, xy))
    return scores


def _per_cent(correct: Array) -> float:
    return round(100 * float(correct.mean()), 1)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("model", metavar="MODEL")
    parser.add_argument("recordings", metavar="RECORDINGS", type=Path)
    parser.add_argument("--appearances", action="store_true")
    args = parser.parse_args()
    model = zoo.load(args.model)
    print("Leeds Sports Pose:", score_photographs(model, args.recordings / "people_lsp"))
    print("JHMDB:", score_clips(model, args.recordings / "people_jhmdb"))
    print("JHMDB as videos:", score_clips(model, args.recordings / "people_jhmdb", as_videos=True))
    if args.appearances:
        print(score_appearances(model, args.recordings / "pose_prior_cmu/poses.npz"))


if __name__ == "__main__":
    main()
