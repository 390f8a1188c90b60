"""Run DeepLabCut-Live on a video, as a peer for ``tools/benchmark.py commands --peer``.

Run it in an environment of its own, with ``pip install 'deeplabcut-live[pytorch]'``:

    python deeplabcut_live.py export MODEL.pt
    python deeplabcut_live.py predict MODEL.pt VIDEO

The network is CSPNeXt-S with heatmaps, the lightest of DeepLabCut 3. It is untrained, since its
speed does not depend on its weights. Dynamic cropping does depend on them, so a fixed window stands
in for a crop that never loses the animal.
"""

import argparse
import copy

import cv2
import numpy as np
import torch
from dlclive import DLCLive
from dlclive.pose_estimation_pytorch.models import PoseModel

NUM_KEYPOINTS = 4
NUM_CHANNELS = 512
WINDOW_SIZE = 160  # pixels; a mouse of 120 with a margin


def export(path: str) -> None:
    """Write an untrained model in the format of ``deeplabcut.export_model``."""
    layer = {"kernel_size": [3], "strides": [2]}
    head = {
        "type": "HeatmapHead",
        "predictor": {"type": "HeatmapPredictor", "location_refinement": True},
        "heatmap_config": {"channels": [NUM_CHANNELS, NUM_KEYPOINTS], **layer},
        "locref_config": {"channels": [NUM_CHANNELS, 2 * NUM_KEYPOINTS], **layer},
    }
    backbone = {"type": "CSPNeXt", "model_name": "cspnext_s"}
    backbone_size = {"deepen_factor": 0.33, "widen_factor": 0.5}
    model = {"backbone": {**backbone, **backbone_size}, "heads": {"bodypart": head}}
    config = {"method": "bu", "data": {"inference": {"normalize_images": True}}, "model": model}
    weights = PoseModel.build(copy.deepcopy(model)).state_dict()
    torch.save({"config": config, "pose": weights}, path)


def predict(path: str, video: str) -> None:
    """Predict every frame, and write the poses to ``poses.npy``."""
    live = DLCLive(path, "pytorch", device="cpu", cropping=[0, WINDOW_SIZE, 0, WINDOW_SIZE])
    capture, poses = cv2.VideoCapture(video), []
    while (frame := capture.read()[1]) is not None:
        poses.append(live.get_pose(frame) if poses else live.init_inference(frame))
    np.save("poses.npy", np.stack(poses))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("step", choices=("export", "predict"))
    parser.add_argument("paths", nargs="+")
    arguments = parser.parse_args()
    (export if arguments.step == "export" else predict)(*arguments.paths)
