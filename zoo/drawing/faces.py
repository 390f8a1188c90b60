"""Select the faces for ``animate``, and crop them for models trained on VoxCeleb."""

from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import cv2
import torch
from torch import Tensor

from components.data.media.recording import Recording
from components.data.media.resize import Crop, check_crop
from components.data.motion.windows import window_around
from registry.errors import ConfigError
from registry.findings import Finding, warn
from registry.runtime.progress import write_line, write_status
from zoo.drawing.canvas import Canvas
from zoo.drawing.clip_files import iter_same_size
from zoo.drawing.display_aspect import Image
from zoo.drawing.drawing import Drawing, to_crop
from zoo.drawing.portrait.clip_survey import Clip, FaceTrack, choose_reference, survey_clip
from zoo.drawing.portrait.face_finding import NO_FACE, Box
from zoo.drawing.reference_frames import ShotReference
from zoo.drawing.shots import ShotReader

DEFAULT_FACE_MODEL = "flow-portraits"
# The size of a VoxCeleb crop, relative to the head window. FOMM's authors add a tenth on each side
# of the box in which a detected face stays throughout its clip.
CROP_SIDE = 0.68
MAX_CROP_SHIFT = 0.25  # of the crop size; a face that moves further is cut off


def expects_face_crops(model: Any) -> bool:
    """Return whether a loaded model was trained on VoxCeleb."""
    data = (model.run_config or {}).get("data", {}).get("train") or {}
    names = model.entry.dataset or "", Path(data.get("root") or "").name
    return any(name == "vox" or name.startswith("voxceleb") for name in names)


class FacePair:
    """The largest face of a picture, and in each shot of a video the face whose lips move most.

    If there are other faces, a line on stderr says how to choose them.

    Args:
        model: a loaded model that is driven by a face, whose face finder is used.
        picture: (H, W, 3) uint8 RGB.
        video, shots: the driving video, and its shots.
        box: the part of the picture in which to look for a face.
        driving_box: the part of the video in which to look for a face.
        reference_frame: the frame that the user has named, if any.

    Attributes:
        face: the selected face of the picture.

    Raises:
        ConfigError: the model is of another kind.
        ValueError: the picture has no face, or a box goes beyond its image.
    """

    @torch.no_grad()
    def __init__(
        self,
        model: Any,
        picture: Image,
        video: Recording,
        shots: Sequence[range],
        box: Box | None,
        driving_box: Box | None,
        reference_frame: int | None,
    ) -> None:
        self._to_tensor = Drawing(model, model.entry.name).to_tensor
        if model.driven_by != "face":
            raise ConfigError(
                f"{model.entry.name} has no face finder. Give --face-model a model such as "
                f"{DEFAULT_FACE_MODEL}."
            )
        self._picture = picture
        self._shots = shots
        self._reader = ShotReader(partial(iter_same_size, video), shots)
        self._frame_size = next(video.iter_readable()).shape[1::-1]
        self._reference_frame = reference_frame
        self._driving_box = driving_box
        self._make_tracker = model.make_face_tracker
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

    @torch.no_grad()
    def find_references(self, prefer_first: bool) -> list[ShotReference]:
        """Return the reference of each shot with a face: the user's frame, or the most similar.

        Raises:
            ValueError: the video has no face, or the named frame has none.
        """
        references = []
        for shot, clip, track in self._iter_tracks():
            if (named := self._find_named(shot)) is None:
                encoder = self._search.encoder
                index, face = choose_reference(self.face, clip, track, encoder, prefer_first)
            else:
                index = named
                face = track.face
            references.append(ShotReference(shot.start, shot[index], face))
        return references

    def crop_picture(self) -> Image:
        """Return the square around the picture's face, framed as in VoxCeleb."""
        window = _frame_heads(self.face.head[None], self._picture.shape[1::-1])
        return Canvas(self._picture, window, cv2.BORDER_REPLICATE).region

    @torch.no_grad()
    def find_driving_windows(self) -> dict[int, Crop]:
        """Return a VoxCeleb-style crop box for each shot with a face, keyed by its first frame.

        The box is static, so that the head moves within it. For the errors, see `find_references`.
        """
        return {
            shot.start: _frame_heads(
                torch.stack([sample.head for sample in track.samples]), self._frame_size
            )
            for shot, _, track in self._iter_tracks()
        }

    def _iter_tracks(self) -> Iterator[tuple[range, Clip, FaceTrack]]:
        """Yield each shot that has a face, its frames, and the track of its speaker."""
        has_face = False
        for shot in self._shots:
            clip = Clip(partial(self._read, shot), len(shot))
            named = self._find_named(shot)
            tracks = survey_clip(clip, self._search, self._make_tracker, self._driving_box, named)
            if tracks:
                name = f"the clip from frame {shot.start} on" if shot.start else "the clip"
                boxes = [track.box for track in tracks]
                _report_choice(name, "the one whose lips move most", "--driving-box", boxes)
                has_face = True
                yield shot, clip, tracks[0]
            elif named is not None:
                raise ValueError(NO_FACE.format(f"frame {shot[named]} of the clip"))
        if not has_face:
            hint = " If only some frames show it, name one with --reference-frame."
            raise ValueError(NO_FACE.format("the clip") + hint)

    def _find_named(self, shot: range) -> int | None:
        """Return the index in a shot of the frame that the user has named, if it lies there."""
        number = self._reference_frame
        return number - shot.start if number is not None and number in shot else None

    def _read(self, shot: range, indices: Sequence[int]) -> Iterator[Tensor]:
        for frame in self._reader.read(shot[index] for index in indices if index < len(shot)):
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
    """Report that the first of several faces is used, and how to choose another."""
    if len(boxes) > 1:
        used, *others = (" ".join(map(str, (flag, *box))) for box in boxes)
        place = 1 + sorted(boxes, key=lambda box: 2 * box[0] + box[2]).index(boxes[0])
        write_line(
            f"{name} shows several faces, and {rule} is used: number {place} of {len(boxes)} from "
            f"the left ({used}). For another, give {' or '.join(others)}."
        )
