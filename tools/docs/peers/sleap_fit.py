"""Train sleap-nn on a task of ``labelled_task.py``, and score it after every ten epochs.

Run it in an environment of its own, with ``pip install sleap-nn torch torchvision``. It ends when
sleap-nn stops early, or before it would exceed ``--minutes``. ``make_config`` has all that differs
from the config that sleap-nn proposes.
"""

import csv
import time
from pathlib import Path
from typing import Any

import numpy as np
import sleap_io
from labelled_task import Split, make_parser, read_split
from sleap_nn.config_generator import ConfigGenerator
from sleap_nn.legacy_predict import run_inference
from sleap_nn.train import run_training

EPOCHS_PER_ROUND = 10
MAX_EPOCHS = 200
# The proposed network takes about ten seconds for a step on a CPU. These are SLEAP's usual sizes.
FILTERS = 16
OUTPUT_STRIDE = 4
SIGMA = 2.5  # in pixels of the output
BATCH_SIZE = 4


def as_video(split: Split) -> sleap_io.Video:
    """Return the images of a split as one video, in colour."""
    return sleap_io.Video.from_filename(list(map(str, split.files)), grayscale=False)


def make_config(labelled: Split, work: Path, from_above: bool) -> Any:
    """Write the labels, and return the config that trains on all of them."""
    skeleton = sleap_io.Skeleton(labelled.names)
    video = as_video(labelled)
    labels = sleap_io.Labels()
    for index, pose in enumerate(labelled.inside()):
        instance = sleap_io.Instance.from_numpy(pose, skeleton)
        labels.append(sleap_io.LabeledFrame(video, index, [instance]))
    file = str(work / "labels.slp")
    labels.save(file)

    config = ConfigGenerator.from_slp(file).auto(view="top" if from_above else "side").build()
    config.data_config.use_same_data_for_val = True
    config.data_config.preprocessing.ensure_rgb = True
    network = config.model_config
    network.backbone_config.unet.update(in_channels=3, filters=FILTERS, output_stride=OUTPUT_STRIDE)
    network.head_configs.single_instance.confmaps.update(sigma=SIGMA, output_stride=OUTPUT_STRIDE)
    config.trainer_config.train_data_loader.batch_size = BATCH_SIZE
    config.trainer_config.update(
        ckpt_dir=str(work), enable_progress_bar=False, visualize_preds_during_training=False
    )
    return config


def predict(run: Path, test: Split) -> Any:
    """Return the keypoints (N, K, 2) of a run's best checkpoint, however low their scores are."""
    frames = run_inference(
        input_video=as_video(test),
        model_paths=[str(run)],
        output_path=str(run / "test.slp"),
        peak_threshold=-1.0,
        make_labels=True,
        device="cpu",
    )
    found = np.full_like(test.xy, np.nan)
    for frame in frames:
        for instance in frame.instances:
            found[frame.frame_idx] = instance.numpy()
    return found


def count_epochs(run: Path) -> int:
    """Return how many epochs a run has finished, with those of the run that it resumed."""
    with (run / "training_log.csv").open(encoding="utf-8", newline="") as stream:
        return 1 + max(int(row["epoch"]) for row in csv.DictReader(stream))


def main() -> None:
    parser = make_parser(__doc__)
    parser.add_argument("--minutes", type=float, default=120, help="the limit of CPU time")
    args = parser.parse_args()
    args.work.mkdir(parents=True)
    config = make_config(read_split(args.task / "fit.csv"), args.work, args.from_above)
    test = read_split(args.task / "test.csv")
    minutes = 0.0
    for epochs in range(EPOCHS_PER_ROUND, MAX_EPOCHS + 1, EPOCHS_PER_ROUND):
        run = args.work / f"epoch_{epochs}"
        config.trainer_config.update(max_epochs=epochs, run_name=run.name)
        start = time.process_time()
        run_training(config.copy())
        duration = (time.process_time() - start) / 60
        minutes += duration
        config.trainer_config.resume_ckpt_path = str(run / "last.ckpt")
        done = count_epochs(run)
        error = test.describe_error(predict(run, test))
        print(f"after {done} epochs and {minutes:.1f} CPU minutes: {error}", flush=True)
        if done < epochs or minutes + duration > args.minutes:
            break


if __name__ == "__main__":
    main()
