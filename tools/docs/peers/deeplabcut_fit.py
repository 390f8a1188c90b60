"""Train DeepLabCut 3 with its default schedule on a task of ``labelled_task.py``, and score it.

Run it in an environment of its own, with ``pip install deeplabcut``. ``adapt_settings`` has all
that differs from its defaults.
"""

import shutil
import time
from pathlib import Path

import cv2
import deeplabcut
import numpy as np
import pandas as pd
import yaml
from deeplabcut.pose_estimation_pytorch import analyze_images
from labelled_task import Split, make_parser, read_split

SCORER = "labels"
RECORDING = "frames"
SNAPSHOT_EPOCHS = (100, 200)


def make_project(labelled: Split, work: Path) -> Path:
    """Return the ``config.yaml`` of a project that trains on all labelled frames."""
    video = work / f"{RECORDING}.avi"  # a project needs one, but never reads it
    writer = cv2.VideoWriter(str(video), cv2.VideoWriter.fourcc(*"MJPG"), 1, (labelled.side,) * 2)
    writer.write(cv2.imread(str(labelled.files[0])))
    writer.release()
    config = Path(deeplabcut.create_new_project("task", SCORER, [str(video)], str(work)))

    count = len(labelled.files)
    rows = [*range(count), 0]  # it also needs a test frame, which is a copy of the first
    index = [("labeled-data", RECORDING, f"{number:04d}.png") for number in range(len(rows))]
    for row, parts in zip(rows, index):
        shutil.copyfile(labelled.files[row], config.parent.joinpath(*parts))
    levels = {"scorer": [SCORER], "bodyparts": labelled.names, "coords": ["x", "y"]}
    table = pd.DataFrame(
        labelled.inside()[rows].reshape(len(rows), -1),
        index=pd.MultiIndex.from_tuples(index),
        columns=pd.MultiIndex.from_product(list(levels.values()), names=list(levels)),
    )
    folder = config.parent / "labeled-data" / RECORDING
    table.to_hdf(folder / f"CollectedData_{SCORER}.h5", key="df_with_missing")

    share = round(count / len(rows), 2)
    changes = {"bodyparts": labelled.names, "skeleton": [], "TrainingFraction": [share]}
    deeplabcut.auxiliaryfunctions.edit_config(config, changes)
    deeplabcut.create_training_dataset(
        str(config), userfeedback=False, trainIndices=[list(range(count))], testIndices=[[count]]
    )
    return config


def adapt_settings(project: Path, side: int, from_above: bool) -> None:
    """Change the few settings that the images and the available weights call for."""
    [file] = project.rglob("pytorch_config.yaml")
    settings = yaml.safe_load(file.read_text(encoding="utf-8"))
    settings["model"]["backbone"]["model_name"] = "resnet50"
    augmentation = settings["data"]["train"]
    augmentation["crop_sampling"].update(width=side, height=side)  # a larger crop only adds padding
    if from_above:
        augmentation["affine"]["rotation"] = 180
    settings["runner"]["eval_interval"] = SNAPSHOT_EPOCHS[-1] + 1
    settings["runner"]["snapshots"]["save_epochs"] = SNAPSHOT_EPOCHS[0]
    file.write_text(yaml.safe_dump(settings), encoding="utf-8")


def main() -> None:
    args = make_parser(__doc__).parse_args()
    args.work.mkdir(parents=True)
    labelled = read_split(args.task / "fit.csv")
    config = make_project(labelled, args.work.absolute())
    adapt_settings(config.parent, labelled.side, args.from_above)
    start = time.process_time()
    deeplabcut.train_network(str(config), device="cpu")
    print(f"trained for {(time.process_time() - start) / 60:.1f} CPU minutes")

    test = read_split(args.task / "test.csv")
    files = list(map(str, test.files))
    for index, epoch in enumerate(SNAPSHOT_EPOCHS):
        out = str(args.work / f"epoch_{epoch}")
        poses = analyze_images(
            str(config), files, output_dir=out, snapshot_index=index, device="cpu"
        )
        found = np.stack([poses[file]["bodyparts"][0, :, :2] for file in files])
        print(f"after {epoch} epochs: {test.describe_error(found)}")


if __name__ == "__main__":
    main()
