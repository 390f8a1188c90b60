"""Labelled whole frames for the named-point entries.

Each function writes the folders ``train`` and ``test`` with a subfolder of frames per recording,
and ``train.csv`` and ``test.csv`` with a row per animal. Training frames may lack labels.
"""

from __future__ import annotations

import csv
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

import numpy as np
from people_home import prepare_people_home
from PIL import Image
from recordings import MODEL_LABELS, RECORDINGS, TRAIN_FRAMES, Array, Recording, read_labels

from components.data.media.video import VideoReader

NUM_UNLABELLED = 150  # frames of a video's training part
FIRST_TEST_FRAME = {"mouse": 7500, "people": 900, "worm": TRAIN_FRAMES}


def prepare_mouse(raw: Path, out: Path) -> None:
    """Split video.mp4, the repository's file, with the labels of labels/mouse_top.csv."""
    names, poses = _read_by_frame(MODEL_LABELS / "mouse_top.csv")
    _split_video(raw / "video.mp4", names, poses, FIRST_TEST_FRAME["mouse"], out)


def prepare_people(raw: Path, out: Path) -> None:
    """Split video.mp4, the repository's file, between two visitors; labels/people.csv labels it."""
    names, poses = _read_by_frame(MODEL_LABELS / "people.csv")
    _split_video(raw / "video.mp4", names, poses, FIRST_TEST_FRAME["people"], out)


def prepare_worm(raw: Path, out: Path) -> None:
    """Split the files that ``recordings.prepare_worm`` describes."""
    names, poses = _read_by_frame(raw / "labels.csv")
    _split_video(raw / "video.mp4", names, poses, FIRST_TEST_FRAME["worm"], out)


def prepare_hive(raw: Path, out: Path) -> None:
    """Split multi/images/DAY/*.jpg, whole frames of 640 x 360; the test is the day v170624.

    multi/labels.csv has a column ``individual``, and each bee once.
    """
    names, files, xy = read_labels(raw / "multi/labels.csv")
    rows: dict[str, list[tuple[str, Array]]] = {"train": [], "test": []}
    for file, pose in zip(map(Path, files), xy):
        split, name = "test" if file.parent.name == "v170624" else "train", Path(*file.parts[-2:])
        (out / split / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(raw / "multi" / file, out / split / name)
        rows[split].append((name.as_posix(), pose))
    for split, its_rows in rows.items():
        _write_instances(out / f"{split}.csv", names, its_rows)


def prepare_rodents(raw: Path, out: Path) -> None:
    """Copy the videos that ``named-rodent`` learns from, and the frames that it is scored on.

    Beside the arena's folder lie animals_together, with sam-track's videos/mice_two_black.mp4 and
    LICENSE_sam-track.txt, and mouse_openfield, DeepLabCut's example with its CollectedData.csv.
    """
    shutil.copyfile(raw / "video.mp4", out / "arena.mp4")
    shutil.copyfile(raw.parent / "animals_together/videos/mice_two_black.mp4", out / "cage.mp4")
    skipped = shutil.ignore_patterns("videos")
    shutil.copytree(raw.parent / "mouse_openfield", out / "open_field", ignore=skipped)


def prepare_rodents_v2(raw: Path, out: Path) -> None:
    """Copy the same, and rodents_labs/xmwell_openfield with its images and labels.csv.

    animals_together/labels/mice_two_black.csv has the poses that come with sam-track's video.
    """
    prepare_rodents(raw, out)
    shutil.copyfile(raw.parent / "animals_together/labels/mice_two_black.csv", out / "cage.csv")
    shutil.copytree(raw.parent / "rodents_labs/xmwell_openfield", out / "xmwell")


def prepare_mocap(raw: Path, out: Path) -> None:
    """Copy the poses and videos that both ``named-person`` entries learn from, and are scored on.

    The folder has poses.npz, with ``joints`` (N, 15, 3) and their ``names``. Beside it lie
    people_lsp and people_jhmdb, each with a labels.csv. The first has the photographs, whose names
    begin with train_ or test_. The second has the videos, and a clips.csv with ``file`` and
    ``split``; its labels name a frame as CLIP/NUMBER. The videos without labels are those in
    people_falls/videos, and video_people_intel/video.mp4.
    """
    shutil.copyfile(raw / "poses.npz", out / "poses.npz")
    for name in ("lsp", "jhmdb"):
        shutil.copytree(raw.parent / f"people_{name}", out / name)
    shutil.copytree(raw.parent / "people_falls/videos", out / "homes")
    shutil.copyfile(raw.parent / "video_people_intel/video.mp4", out / "visitors.mp4")


def prepare_motion(raw: Path, out: Path) -> None:
    """Copy motion.npz, which has the arrays that ``datasets/motions`` describes."""
    shutil.copyfile(raw / "motion.npz", out / "motion.npz")


HOME_VIDEOS = (
    "github.com/ekramalam/GMDCSA24-A-Dataset-for-Human-Fall-Detection-in-Videos, 23 clips at "
    "5abac7693229; and github.com/intel-iot-devkit/sample-videos, "
    "`one-by-one-person-detection.mp4` at 579788908228"
)
NAMED_RECORDINGS = {
    "mocap": Recording(
        folder="pose_prior_cmu",
        source=f"mocap.cs.cmu.edu, 6,005 poses of 124 clips; {HOME_VIDEOS}",
        licence="CMU's own for the poses, MIT for GMDCSA24 and CC-BY-4.0 for Intel's video",
        credit="figures drawn in the poses of the CMU Graphics Lab Motion Capture Database, clips "
        "of GMDCSA24 (Alam et al. 2024) and a sample video of Intel",
        other_notices=("people_falls/LICENSE.txt",),
        prepare=prepare_mocap,
        terms="The poses may be used in research and in products, but not resold. No pose or "
        'frame is included. CMU asks for this credit: "The data used in this project was '
        "obtained from mocap.cs.cmu.edu. The database was created with funding from NSF "
        'EIA-0196217." The terms of CC-BY-4.0 are at '
        "<https://creativecommons.org/licenses/by/4.0/>.",
    ),
    "rodents": Recording(
        folder="video_mouse_tracktor",
        source="github.com/vivekhsridhar/tracktor, `videos/mouse_video.mp4` at 3a2537aada17, and "
        "github.com/talmolab/sam-track, `tests/data/mice.mp4` at b16bfe75bac9",
        licence="MIT for the first video and BSD-3-Clause for the second",
        credit="generated rodents, an example video of Tracktor (Vivek Hari Sridhar) and a test "
        "video of the Talmo Lab",
        prepare=prepare_rodents,
        other_notices=("animals_together/LICENSE_sam-track.txt",),
    ),
    "rodents_v2": Recording(
        folder="video_mouse_tracktor",
        source="github.com/vivekhsridhar/tracktor, `videos/mouse_video.mp4` at 3a2537aada17; "
        "github.com/talmolab/sam-track, `tests/data/mice.mp4` at b16bfe75bac9; and "
        "github.com/XMWell/Open-Field-Test, `DLC model/labeled-data` at 2f7a480ae912",
        licence="MIT for the first and the third, and BSD-3-Clause for the second",
        credit="generated rodents, an example video of Tracktor (Vivek Hari Sridhar), a test "
        "video of the Talmo Lab, and frames that XMWell recorded and labelled",
        prepare=prepare_rodents_v2,
        other_notices=(
            "animals_together/LICENSE_sam-track.txt",
            "rodents_labs/xmwell_openfield/LICENSE.txt",
        ),
    ),
    "named_hive": replace(RECORDINGS["bees"], prepare=prepare_hive),
    "named_worm": replace(RECORDINGS["worm"], prepare=prepare_worm),
    "named_mouse": replace(RECORDINGS["mouse_arena"], prepare=prepare_mouse),
    "named_people": Recording(
        folder="video_people_intel",
        source="github.com/intel-iot-devkit/sample-videos, `one-by-one-person-detection.mp4` at "
        "579788908228",
        licence="CC-BY-4.0",
        credit="a sample video of Intel's IoT Developer Kit, model-labelled for this project",
        prepare=prepare_people,
    ),
}


_MOCAP = NAMED_RECORDINGS["mocap"]
NAMED_RECORDINGS["people_home"] = replace(_MOCAP, prepare=prepare_people_home)


def _read_by_frame(file: Path) -> tuple[Sequence[str], dict[int, Array]]:
    names, files, xy = read_labels(file)
    return names, {int(Path(name).stem): pose[None] for name, pose in zip(files, xy)}


def _split_video(
    video: Path, names: Sequence[str], poses: Mapping[int, Array], first_test: int, out: Path
) -> None:
    """Write the frames with poses (N, J, 2), and further ones of the training part."""
    numbers = sorted({*poses, *np.linspace(0, first_test - 1, NUM_UNLABELLED).astype(int).tolist()})
    rows: dict[str, list[tuple[str, Array]]] = {"train": [], "test": []}
    for number, frame in zip(numbers, VideoReader(video).pick(numbers)):
        split, name = "train" if number < first_test else "test", f"video/{number:05d}.png"
        (out / split / "video").mkdir(parents=True, exist_ok=True)
        Image.fromarray(frame).save(out / split / name, compress_level=1)
        rows[split] += [(name, pose) for pose in poses.get(number, ())]
    for split, its_rows in rows.items():
        _write_instances(out / f"{split}.csv", names, its_rows)


def _write_instances(file: Path, names: Sequence[str], rows: Sequence[tuple[str, Array]]) -> None:
    counts: dict[str, int] = {}
    with file.open("w", newline="", encoding="utf-8") as stream:
        writer = csv.writer(stream)
        writer.writerow(["file", "individual", *(f"{n}_{axis}" for n in names for axis in "xy")])
        for image, xy in rows:
            counts[image] = counts.get(image, 0) + 1
            cells = ("" if np.isnan(value) else f"{value:.2f}" for value in xy.flat)
            writer.writerow([image, counts[image], *cells])


NAMED_RECORDINGS["motion"] = replace(
    NAMED_RECORDINGS["mocap"],
    folder="motion_cmu",
    source=f"mocap.cs.cmu.edu, 36,331 poses of 124 clips; {HOME_VIDEOS}",
    prepare=prepare_motion,
)
