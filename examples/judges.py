"""Judges for AKD and AED from other packages: copy this file beside your config, name it there.

    plugins = ["judges"]
    akd = dict(type="metrics/keypoint_distance", detector=dict(type="bottlenecks/judges/faces"))
    aed = dict(
        type="metrics/embedding_distance", weights="own",
        encoder=dict(type="encoders/judges/onnx", file="arcface.onnx"),
    )

The first one needs ``pip install face-alignment``, which downloads its weights (180 MB) when it is
first used; the other one ``pip install onnxruntime`` and the file of a network.
"""

from collections.abc import Sequence
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from registry import BOTTLENECKS, ENCODERS
from registry.contract import Encoding, Landmarks
from registry.runtime.onnx_runtime import import_onnxruntime


@BOTTLENECKS.register_module("bottlenecks/judges/faces")
class Faces(nn.Module):
    """The 68 points of the surest face in each image, by the face-alignment package.

    The papers on faces used it too. Images without a face have the score 0.

    Args:
        detector: which of the package's face detectors; ``sfd`` is the most accurate.

    Shapes:
        (B, 3, H, W) in [0, 1] -> Landmarks, xy (B, 68, 2) and score (B, 68)
    Source: fomm sec 4
    """

    fills = ("score",)

    def __init__(self, *, detector: str = "sfd") -> None:
        from face_alignment import FaceAlignment, LandmarksType

        super().__init__()
        device = "cuda" if torch.cuda.is_available() else "cpu"
        self.aligner = FaceAlignment(
            LandmarksType.TWO_D, device=device, face_detector=detector, compile=False
        )

    def forward(self, maps: Tensor) -> Landmarks:
        height, width = maps.shape[-2:]
        images = 255 * maps.to(self.aligner.device)
        faces = self.aligner.face_detector.detect_from_batch(images)
        xy, score = maps.new_zeros(len(maps), 68, 2), maps.new_zeros(len(maps), 68)
        for i, (image, boxes) in enumerate(zip(images, faces)):
            if len(boxes):
                best = max(boxes, key=lambda box: box[4])
                array = image.permute(1, 2, 0).cpu().numpy()
                (points,) = self.aligner.get_landmarks_from_image(array, [best])
                pixels = maps.new_tensor(points)
                xy[i] = (2 * pixels + 1) / maps.new_tensor((width, height)) - 1
                score[i] = 1
        return Landmarks(xy=xy, score=score)


@ENCODERS.register_module("encoders/judges/onnx")
class Onnx(nn.Module):
    """An embedding by any network in ONNX format, such as ArcFace for faces or OSNet for persons.

    Args:
        file: the network; it takes images of a fixed size and returns one vector for each.
        mean, deviation: of the three colours, in [0, 1], for the network's input.
        bgr: it takes blue first.

    Shapes:
        (B, 3, H, W) in [0, 1] -> Encoding with codes (B, 1, D)
    Source: fomm sec 4
    """

    fills = ("codes",)

    def __init__(
        self,
        *,
        file: str,
        mean: Sequence[float] = (0.5, 0.5, 0.5),
        deviation: Sequence[float] = (0.5, 0.5, 0.5),
        bgr: bool = False,
    ) -> None:
        super().__init__()
        self.session: Any = import_onnxruntime().InferenceSession(file)
        (self.input,) = self.session.get_inputs()
        self.mean, self.deviation = (torch.tensor(x).view(3, 1, 1) for x in (mean, deviation))
        self.bgr = bgr

    def forward(self, image: Tensor) -> Encoding:
        size = self.input.shape[2:]
        image = F.interpolate(image.cpu(), size, mode="bilinear", antialias=True)
        image = (image - self.mean) / self.deviation
        found = [
            self.session.run(None, {self.input.name: one.numpy()})[0]  # some take one at a time
            for one in (image.flip(1) if self.bgr else image).split(1)
        ]
        return Encoding(codes=torch.cat([torch.from_numpy(row) for row in found])[:, None])
