"""Export a model of sleap-nn to ONNX, as a peer for ``tools/benchmark.py commands --peer``.

Run it in an environment of its own, with ``pip install 'sleap-nn[export]'``:

    python sleap_export.py VIDEO FOLDER
    sleap-nn predict -i VIDEO -m FOLDER/onnx -o poses.slp --device cpu

The network is the U-Net for a single animal, on frames of a quarter of their size. It trains for
one step on arbitrary labels, since its speed does not depend on its weights.
"""

import argparse
import subprocess
import sys
from pathlib import Path

import numpy as np
import sleap_io
from sleap_nn.train import train

KEYPOINTS = ["snout", "left_ear", "right_ear", "tail_base"]
SCALE = 0.25
NUM_FRAMES = 10


def export(video_path: str, folder: Path, backbone: str) -> None:
    """Train for one step in ``folder``, and export to ``folder / "onnx"``."""
    folder.mkdir(parents=True)
    video, skeleton = sleap_io.load_video(video_path), sleap_io.Skeleton(KEYPOINTS)
    poses = np.random.default_rng(0).uniform(100, 200, (NUM_FRAMES, len(KEYPOINTS), 2))
    frames = [
        sleap_io.LabeledFrame(video, index, [sleap_io.Instance.from_numpy(pose, skeleton)])
        for index, pose in enumerate(poses)
    ]
    labels = str(folder / "labels.slp")
    sleap_io.Labels(frames).save(labels)
    train(
        train_labels_path=[labels],
        scale=SCALE,
        backbone_config=backbone,
        head_configs={"single_instance": {"confmaps": {"output_stride": 4}}},
        max_epochs=1,
        min_train_steps_per_epoch=1,
        save_ckpt=True,
        ckpt_dir=str(folder),
        run_name="run",
    )
    program = Path(sys.executable).with_name("sleap-nn")
    subprocess.run([program, "export", folder / "run", "-o", folder / "onnx"], check=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("video")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--backbone", default="unet_large_rf", help="default: the fewest filters")
    arguments = parser.parse_args()
    export(arguments.video, arguments.folder, arguments.backbone)
