"""The faces of ``animate``: which ones it uses, and crops of them for models of VoxCeleb."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import cv2
import torch
from torch import Tensor

from components.data.media.recording import Recording
from components.data.media.resize import Crop, check_crop
from components.data.tracking.motion.windows import window_around
from components.pipelines.portrait import Portrait
from components.rendering.portrait.clip_survey import Clip, Reference, choose_reference, survey_clip
from components.rendering.portrait.face_finding import NO_FACE, Box
from registry.errors import ConfigError
from registry.findings import Finding, warn
from registry.runtime.progress import write_line, write_status
from zoo.rendering.canvas import Canvas
from zoo.rendering.clip_files import iter_same_size
from zoo.rendering.display_aspect import Image
from zoo.rendering.drawing import Drawing, to_crop

DEFAULT_FACE_MODEL = "flow-portraits"
# The side of a crop of VoxCeleb, in sides of the head window. FOMM's authors add a tenth on each
# side of the box in which a detected face stays throughout its clip.
CROP_SIDE = 0.68
MAX_CROP_SHIFT = 0.25  # of that side; a face that moves further is cut off


def expects_face_crops(model: Any) -> bool:
    """Return whether a loaded model was trained on VoxCeleb."""
    data = (model.run_config or {}).get("data", {}).get("train") or {}
    names = model.entry.dataset or "", Path(data.get("root") or "").name
    return any(name == "vox" or name.startswith("voxceleb") for name in names)


class FacePair:
    """The largest face of a picture, and the face of a video whose lips move most.

    If there are others, a line on stderr says how to choose them.

    Args:
        model: a loaded ``pipelines/portrait``, whose face finder is used.
        picture: (H, W, 3) uint8 RGB.
        video: the driving video.
        box: the part of the picture in which to look for a face.
        driving_box: the part of the video in which to look for a face.
        reference_frame: the frame that the user has named, if any.

    Attributes:
        face: that of the picture.

    Raises:
        ConfigError: the model is of another kind.
        ValueError: there is no face, or a box goes beyond its image.
    """

    @torch.no_grad()
    def __init__(
        self,
        model: Any,
        picture: Image,
        video: Recording,
        box: Box | None,
        driving_box: Box | None,
        reference_frame: int | None,
    ) -> None:
        self._to_tensor = Drawing(model, model.entry.name).to_tensor
        if not isinstance(model, Portrait):
            raise ConfigError(
                f"{model.entry.name} has no face finder. Give --face-model a model such as "
                f"{DEFAULT_FACE_MODEL}."
            )
        self._picture = picture
        self._video = video
        self._frame_size = next(video.iter_readable()).shape[1::-1]
        self._reference_frame = reference_frame
        self._clip = Clip(self._read, video.expected_length)
        self._search = model.make_face_search()
        _check_box(box, picture.shape[1::-1], "--box")
        _check_box(driving_box, self._frame_size, "--driving-box")

        write_status("looking for the faces ...")
        source = self._to_tensor([picture])
        faces = sorted(self._search(source, box), key=lambda face: -float(face.head[:, :2].det()))
        if not faces:
            raise ValueError(NO_FACE.format("the picture"))
        self.face = faces[0]
        _report_choice("the picture", "the largest", "--box", [each.box(source) for each in faces])

        tracks = survey_clip(
            self._clip, self._search, model.make_face_tracker, driving_box, reference_frame
        )
        if not tracks and reference_frame is not None:
            raise ValueError(NO_FACE.format(f"frame {reference_frame} of the clip"))
        if not tracks:
            hint = " If only some frames show it, name one with --reference-frame."
            raise ValueError(NO_FACE.format("the clip") + hint)
        self._track = tracks[0]
        boxes = [track.box for track in tracks]
        _report_choice("the clip", "the one whose lips move most", "--driving-box", boxes)

    @torch.no_grad()
    def reference(self, prefer_first: bool) -> Reference:
        """Return the frame that the user has named, or else the one most like the picture."""
        if (number := self._reference_frame) is not None:
            return Reference(number, next(self._read([number])), self._track.face)
        encoder = self._search.encoder
        return choose_reference(self.face, self._clip, self._track, encoder, prefer_first)

    def crop_picture(self) -> Image:
        """Return the square around the picture's face, framed as in VoxCeleb."""
        window = _frame_heads(self.face.head[None], self._picture.shape[1::-1])
        return Canvas(self._picture, window, cv2.BORDER_REPLICATE).region

    def driving_window(self) -> Crop:
        """Return the same square of the video. It stays still, so that the head moves in it."""
        heads = torch.stack([sample.head for sample in self._track.samples])
        return _frame_heads(heads, self._frame_size)

    def _read(self, numbers: Sequence[int]) -> Iterator[Tensor]:
        for number, frame in zip(range(numbers[-1] + 1), iter_same_size(self._video)):
            if number in numbers:
                yield self._to_tensor([frame])


def _frame_heads(heads: Tensor, size: Sequence[int]) -> Crop:
    """Return the crop around the median of head windows (N, 2, 3), given (width, height)."""
    pixels = heads.new_tensor(size)
    centres = (heads[:, :, 2] + 1) * pixels / 2
    centre = centres.quantile(0.5, dim=0)
    side = CROP_SIDE * float((heads[:, :, 0] * pixels).norm(dim=1).median())
    if (centres - centre).abs().max() > MAX_CROP_SHIFT * side:
        message = (
            "the face of the clip leaves its crop at times, where the result will be distorted. "
            "Give a clip in which the head stays in one place."
        )
        warn(Finding("face_leaves_crop", message), stacklevel=2)
    return window_around(centre.tolist(), (side, side))


def _check_box(box: Box | None, size: Sequence[int], flag: str) -> None:
    if box is not None:
        check_crop(to_crop(box, flag), (size[0], size[1]), flag)


def _report_choice(name: str, rule: str, flag: str, boxes: Sequence[Box]) -> None:
    """Say which of several faces is used, which is the first, and how to choose another."""
    if len(boxes) > 1:
        used, *others = (" ".join(map(str, (flag, *box))) for box in boxes)
        place = 1 + sorted(boxes, key=lambda box: 2 * box[0] + box[2]).index(boxes[0])
        write_line(
            f"{name} shows several faces, and {rule} is used: number {place} of {len(boxes)} from "
            f"the left ({used}). For another, give {' or '.join(others)}."
        )
