"""Score masks, discovered landmarks and one labelled frame on the hand-held clips of DAVIS.

    python tools/docs/measure_davis.py DAVIS BADJA [--tasks ...] [--clips ...] [--record]

DAVIS is the unpacked DAVIS 2016, and BADJA a clone of github.com/benjiebob/BADJA. Each clip becomes
a video that goes through the README's functions with their defaults. All of it takes about three
hours on one core. With unchanged code, repeating the command keeps what is finished.
"""

import argparse
import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from statistics import fmean

import davis
import numpy as np
from feature_clusters import find_cluster_landmarks
from score_records import choose_work_folder, report, summarize, without_training

import zoo
from components.data.formats.detect_format import read_labels
from components.data.media.video_writer import write_video
from registry.type_aliases import Array
from zoo.catalog.index_file import Score
from zoo.tracking.fewshot.planning.schedule import PROPAGATED_FILE, TRIALS_DIR

TUNING_CLIPS = (
    *("bear", "breakdance", "dance-jump", "dog"),
    *("flamingo", "horsejump-high", "libby", "tennis"),
)
OTHER_CLIPS = (
    *("breakdance-flare", "camel", "dog-agility", "goat"),
    *("hike", "mallard-water", "rhino", "rollerblade"),
)
CLIPS_WITH_JOINTS = ("bear", "camel", "dog", "dog-agility", "horsejump-high")
FPS = 24
QUANTIZER = 10  # nearly lossless
DEFAULT_FINDER = "tracked"
OTHER_FINDERS = ("sam2", "auto")
SEEDS = (0, 1, 2)
START = "start"
STUDENT, TEACHER = "discovery_student", "the masks of prepare video"

ClipScores = dict[str, dict[str, float]]  # by what was scored, and by metric


class Clip:
    """One clip with its labels, and the folder of its video and its runs."""

    def __init__(self, name: str, davis_root: Path, badja_root: Path, work: Path) -> None:
        self.frames, self.masks = davis.read_clip(davis_root, name)
        if name in CLIPS_WITH_JOINTS:
            self.joints = davis.read_joints(badja_root, name, len(self.frames))
        self.folder = work / name
        self.video = self.folder / "clip.mp4"
        if not self.video.is_file():
            self.folder.mkdir(parents=True, exist_ok=True)
            write_video(self.video, self.frames, FPS, quantizer=QUANTIZER)

    def prepare(self, finder: str = DEFAULT_FINDER) -> zoo.PreparedSet:
        """Return the crops and masks that a finder makes of it."""
        return zoo.prepare(self.video, self.folder / finder, finder=finder)

    def find_masks(self, finder: str = DEFAULT_FINDER) -> Array:
        """Return a finder's masks (T, H, W)."""
        return np.asarray(self.prepare(finder).read_masks())[:, 0]


def measure_masks(clip: Clip) -> ClipScores:
    """Score each finder."""
    finders = (DEFAULT_FINDER, *OTHER_FINDERS)
    return {name: davis.score_masks(clip.find_masks(name), clip.masks) for name in finders}


def measure_landmarks(clip: Clip, config: str = "discovery_pose") -> ClipScores:
    """Score a config with each seed, before training, and beside clusters of features."""
    data = clip.prepare()
    found = {}
    variants = {f"seed{seed}": {"train.seed": seed} for seed in SEEDS} | {
        START: without_training(config)
    }
    for name, options in variants.items():
        folder = clip.folder / config / name
        run = zoo.train(config, data, work_dir=folder, options=options, resume=True)
        found[name] = zoo.predict(run, data).xy[:, 0]

    is_labelled = np.isfinite(clip.joints).any(axis=(1, 2))
    clusters = np.full_like(found[START], np.nan)
    images, masks = clip.frames[is_labelled], clip.find_masks()[is_labelled]
    clusters[is_labelled] = find_cluster_landmarks(images, masks, clusters.shape[1])
    found["clusters of DINOv2's features"] = clusters
    return {name: davis.score_landmarks(xy, clip.joints, clip.masks) for name, xy in found.items()}


def measure_student(clip: Clip) -> ClipScores:
    """Score the landmarks of discovery_student, and its own masks beside those that it learns."""
    scores = measure_landmarks(clip, STUDENT)
    masks = {TEACHER: clip.find_masks()}
    for seed in SEEDS:
        tracks = zoo.predict(clip.folder / STUDENT / f"seed{seed}", clip.video)
        masks[f"seed{seed}"] = np.asarray(tracks.masks)[:, 0]
    for name, found in masks.items():
        own = davis.score_masks(found, clip.masks)
        scores.setdefault(name, {}).update({f"student-{key}": own[key] for key in own})
    return scores


def measure_one_label(clip: Clip) -> ClipScores:
    """Score fit on the first labelled frame, the labels that it starts from, and a rigid pose."""
    first = davis.first_labelled_frame(clip.joints)
    joints = clip.joints[:, np.isfinite(clip.joints[first, :, 0])]
    header = ",".join(f"j{j}_{axis}" for j in range(joints.shape[1]) for axis in "xy")
    row = ",".join(f"{value:.2f}" for value in joints[first].flat)
    labels = clip.folder / "labels.csv"
    labels.write_text(f"file,{header}\nclip/{first:06d},{row}\n", "utf-8")

    data = clip.prepare()
    result = zoo.fit(data, clip.folder / "fit", labels=labels)
    centers = np.stack([np.argwhere(mask).mean(axis=0)[::-1] for mask in clip.find_masks()])
    found = {
        "fit": zoo.predict(result.folder, data).xy[:, 0],
        START: _read_propagated(clip.folder / "fit", len(joints)),
        "the labelled pose, moved with the mask": joints[first]
        + (centers - centers[first])[:, None],
    }
    return {
        name: {"joints": davis.score_joints(xy, joints, clip.masks)} for name, xy in found.items()
    }


def _read_propagated(fit_folder: Path, num_frames: int) -> Array:
    """Return the points (T, J, 2) that fit has tracked before training, with their gaps filled."""
    labels = read_labels(fit_folder / TRIALS_DIR / PROPAGATED_FILE)
    times = np.array([int(Path(name).name) for name in labels.frames])
    columns = []
    for values in labels.xy.reshape(len(times), -1).T:
        is_known = np.isfinite(values)
        columns.append(np.interp(np.arange(num_frames), times[is_known], values[is_known]))
    return np.stack(columns, axis=1).reshape(num_frames, -1, 2)


TASKS = {  # the function, its clips, the entry that holds its scores, and what they are of
    "masks": (measure_masks, TUNING_CLIPS + OTHER_CLIPS, "discovery-pose", "prepare video"),
    "landmarks": (measure_landmarks, CLIPS_WITH_JOINTS, "discovery-pose", "discovery_pose"),
    "student": (measure_student, CLIPS_WITH_JOINTS, "discovery-student", STUDENT),
    "one-label": (measure_one_label, CLIPS_WITH_JOINTS, "named-student", "fit"),
}


def average_clips(by_clip: Mapping[str, ClipScores]) -> Iterator[Score]:
    """Yield each metric's mean over all clips, and over those that did not serve for tuning."""
    untuned = [scores for name, scores in by_clip.items() if name in OTHER_CLIPS]
    for suffix, clips in (("", list(by_clip.values())), ("-untuned", untuned)):
        for metric in next(iter(clips[0].values())) if clips else ():
            scored = [name for name in clips[0] if metric in clips[0][name]]
            means = {name: fmean(clip[name][metric] for clip in clips) for name in scored}
            names = [name for name in means if name.startswith(("seed", "fit", DEFAULT_FINDER))]
            runs = [means.pop(name) for name in names]
            start = means.pop(START, None)
            baselines = {_describe_baseline(name): value for name, value in means.items()}
            benchmark = f"davis-{metric}{suffix}"
            yield summarize(benchmark, runs, decimals=1, start=start, baselines=baselines)


def _describe_baseline(name: str) -> str:
    return f"the finder {name}" if name in OTHER_FINDERS else name


def main(words: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("davis", metavar="DAVIS", type=Path)
    parser.add_argument("badja", metavar="BADJA", type=Path)
    parser.add_argument("--tasks", nargs="+", choices=TASKS, default=list(TASKS))
    parser.add_argument("--work", type=Path, default=Path("work_dirs/davis"))
    extent = parser.add_mutually_exclusive_group()
    extent.add_argument("--clips", nargs="+", choices=TUNING_CLIPS + OTHER_CLIPS, metavar="CLIP")
    extent.add_argument("--record", action="store_true", help="store the scores in zoo/index.json")
    args = parser.parse_args(words)
    args.work = choose_work_folder(args.work, args.davis.resolve(), args.badja.resolve())

    for task in args.tasks:
        measure, names, entry, model = TASKS[task]
        by_clip = {}
        for name in (name for name in names if name in (args.clips or names)):
            file = args.work / name / f"{task}.json"
            if not file.is_file():
                scores = measure(Clip(name, args.davis, args.badja, args.work))
                file.write_text(json.dumps(scores), "utf-8")
            by_clip[name] = json.loads(file.read_bytes())
            print(name, by_clip[name])
        records = [score | {"model": model} for score in average_clips(by_clip)]
        if names == CLIPS_WITH_JOINTS:  # all of these served for tuning
            records = [score for score in records if not score["benchmark"].endswith("-untuned")]
        report(entry, records, record=args.record)


if __name__ == "__main__":
    main()
