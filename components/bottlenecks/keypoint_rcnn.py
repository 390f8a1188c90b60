"""Torchvision's keypoint R-CNN: the 17 COCO keypoints of a person, for evaluating renders."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from torch import Tensor, nn
from torchvision.models.detection import (
    KeypointRCNN_ResNet50_FPN_Weights,
    keypointrcnn_resnet50_fpn,
)

from registry.contract import Landmarks
from registry.io.downloads import local_state_dict, torchvision_state_dict
from registry.ports import Port, Ports
from registry.roles import BOTTLENECKS


@BOTTLENECKS.register_module("bottlenecks/keypoint_rcnn")
class KeypointRCNN(nn.Module):
    """Detect the keypoints of the most confident person; for metrics/keypoint_distance.

    The input is an image, not heatmaps. A keypoint has the score 0 if its heatmap has no positive
    value or no person is detected. The papers used OpenPose and the face-alignment detector, so
    results differ from the published ones.

    Args:
        weights: ``torchvision`` downloads its weights (COCO, 237 MB) at first use; a file path
            loads them offline; ``random`` initialises randomly.
        input_size: images are enlarged to this size for the detector.

    Shapes:
        (B, 3, H, W) in [0, 1] -> Landmarks, xy (B, 17, 2) and score (B, 17)
    Source: fomm sec 4
    """

    reads: Ports = (Port("image"),)
    fills = ("score",)
    fetches_weights = True

    def __init__(self, *, weights: str = "torchvision", input_size: int = 512) -> None:
        super().__init__()
        pretrained = KeypointRCNN_ResNet50_FPN_Weights.DEFAULT if weights == "torchvision" else None
        if pretrained is not None:  # pre-download: torchvision's own download has no timeout
            torchvision_state_dict(pretrained, "Keypoint R-CNN")
        self.detector: Any = keypointrcnn_resnet50_fpn(
            weights=pretrained, weights_backbone=None, min_size=input_size, max_size=2 * input_size,
            rpn_post_nms_top_n_test=100, box_detections_per_img=1,  # one person is enough
        )  # fmt: skip
        if weights not in ("torchvision", "random"):
            self.detector.load_state_dict(local_state_dict(weights, "Keypoint R-CNN"))
        self.detector.requires_grad_(False)

    @staticmethod
    def describe_weights(arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return the name of the pretrained weights; torchvision states no licence for them."""
        weights = arguments["weights"]
        return {
            "name": f"torchvision/{KeypointRCNN_ResNet50_FPN_Weights.DEFAULT}",
            "file": None if weights == "torchvision" else Path(weights).name,
        }

    def example(self, example: Any) -> tuple[Tensor]:
        """Return an image for `registry.check`."""
        return (example.image(),)

    def forward(self, maps: Tensor) -> Landmarks:
        """Detect keypoints, always in evaluation mode: training mode would require targets."""
        self.detector.eval()
        height, width = maps.shape[-2:]
        xy = maps.new_zeros(len(maps), 17, 2)
        score = maps.new_zeros(len(maps), 17)
        for i, detection in enumerate(self.detector(list(maps))):
            if len(detection["scores"]):
                points = detection["keypoints"][0, :, :2]
                xy[i] = 2 * points / points.new_tensor((width, height)) - 1  # edges, not centres
                score[i] = (detection["keypoints_scores"][0] > 0).to(score)
        return Landmarks(xy=xy, score=score)
