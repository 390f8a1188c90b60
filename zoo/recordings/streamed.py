"""Crops that are cut while the frames of a recording are read, so that no set is written.

They go through the size and the compression of a prepared set, since a model has learned from such
images, and so that ``zoo.predict`` gives the same points as the command.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from typing import Any

import cv2
import numpy as np
import torch

from components.data.media.resize import Crop, fit_image, overlaps_image, source_window
from components.data.media.video import VideoReader
from components.data.sources.find_clips import Clip
from components.data.store.encode import encode_crop, iter_clip_images, round_box
from components.data.store.subject_tables import encode_subject
from components.readers.video import Video
from registry.image_size import ImageSize, as_pair
from registry.io.folders import LeftOut
from registry.raw import RawClip
from registry.runtime.device import use_device
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.recordings.cropping import NOTHING_CROPPED
from zoo.recordings.in_memory import ImageList
from zoo.recordings.prepared import PreparedRecording

Size = tuple[int, int]  # width and height


class StreamedCrops:
    """The `Crops` of one recording. It holds the finder's boxes and masks, but no images.

    As a prepared set does, it leaves out the frames that cannot be read or lie beside their box.

    Args:
        reader: the one that has searched the recording.
        recording: where its frames are.
        clips: what the reader has found in it.
        size: side at which a crop is compressed.
        image_size: the model's, to which it is then stretched.
    """

    def __init__(
        self,
        reader: Video,
        recording: Clip,
        clips: Sequence[RawClip],
        size: int,
        image_size: ImageSize,
    ) -> None:
        self.root, self.crop_scale = recording.source, reader.crop_scale
        regions = reader.regions and reader.regions.to_dict()
        self.about: dict[str, Any] = {"reader": "video", "options": {"regions": regions}}
        self._video, self._size, self._image_size = recording.reader, size, image_size
        self._sizes = _measure_frames(recording)
        kept = ((clip, self._list_croppable(clip)) for clip in clips)
        self._clips = [(clip, indices) for clip, indices in kept if len(indices)]
        self.lengths: Array = np.array([len(indices) for _, indices in self._clips])

    def _frame_size(self, clip: RawClip, index: int) -> Size | None:
        return self._sizes.get(clip.frames[index]) if isinstance(self._sizes, dict) else self._sizes

    def _list_croppable(self, clip: RawClip) -> Array:
        def can_crop(index: int) -> bool:
            size, box = self._frame_size(clip, index), round_box(clip, index)
            return size is not None and (box is None or overlaps_image(box, size))

        return np.flatnonzero(list(map(can_crop, range(len(clip.frames)))))

    def _locate(self, clip: int, t: int) -> tuple[RawClip, int]:
        raw, indices = self._clips[clip]
        return raw, int(indices[t])

    def name(self, clip: int) -> str:
        """Return the name of a clip."""
        return self._clips[clip][0].name

    def finding(self, clip: int) -> dict[str, Any]:
        """Return what the subject finder has said of a clip."""
        return dict(self._clips[clip][0].finding or {})

    def frame_name(self, clip: int, t: int) -> str:
        """Return the name of a frame within its clip."""
        raw, index = self._locate(clip, t)
        return raw.frames[index]

    def window(self, clip: int, t: int) -> Crop:
        """Return (left, top, width, height), in original pixels, of a frame's crop."""
        raw, index = self._locate(clip, t)
        size = self._frame_size(raw, index)
        assert size is not None
        return source_window(size, "stretch", round_box(raw, index))

    def subject_png(self, clip: int, t: int) -> bytes | None:
        """Return the finder's mask of a frame's window; None without one."""
        return encode_subject(*self._locate(clip, t), self.window(clip, t), self._size)[0]

    def iter_images(self, clip: int, frames: Sequence[int]) -> Iterator[Array]:
        """Yield the crops (H, W, 3) uint8 RGB of ascending frames of a clip, in one pass.

        Raises:
            OSError, ValueError: a frame can no longer be read.
        """
        raw, indices = self._clips[clip]
        images = enumerate(iter_clip_images(raw))
        for t in frames:
            image = _advance(images, int(indices[t]), raw.name)
            data = encode_crop(image, self.window(clip, t), self._size, ".jpg")
            pixels: Any = cv2.imdecode(np.frombuffer(data, np.uint8), cv2.IMREAD_COLOR)
            crop = cv2.cvtColor(pixels, cv2.COLOR_BGR2RGB)
            has_size = crop.shape[:2] == as_pair(self._image_size)
            yield crop if has_size else fit_image(crop, self._image_size)[0]

    def open_video(self, clip: int) -> VideoReader:
        """Return the video."""
        assert self._video is not None
        return self._video

    def recording_size(self, clip: int) -> Size | None:
        """Return (width, height) of a clip's original frames; None if they differ."""
        raw, indices = self._clips[clip]
        sizes = {self._frame_size(raw, index) for index in indices.tolist()}
        return sizes.pop() if len(sizes) == 1 else None

    def recording_timestamps(self, clip: int) -> Array | None:
        """Return the seconds of all frames of the recording; None if it has no times."""
        return None if self._video is None else self._video.timestamps()

    def list_sizes(self) -> Array:
        """Return width and height (T, 2) of the readable images, if it is no video."""
        assert isinstance(self._sizes, dict)
        return np.array(list(self._sizes.values()))


def _measure_frames(recording: Clip) -> dict[str, Size] | Size | None:
    """Return the size of each readable image by its name, or that of a video if it has a frame."""
    if recording.reader is not None:
        with contextlib.suppress(OSError, ValueError, StopIteration):  # the reader's notes say why
            return recording.size(0)
        return None
    images = zip(recording.paths, recording.iter_images(range(len(recording.paths))))
    readable = ((path, image) for path, image in images if not isinstance(image, Exception))
    return {path.name: image.shape[1::-1] for path, image in readable}


def _advance(images: Iterator[tuple[int, Any]], index: int, name: str) -> Array:
    """Return the image with this index, passing over those before it."""
    ended = OSError(f"'{name}' has lost frames since its subject was found. Predict it again.")
    found: Array | Exception = next((each for t, each in images if t == index), ended)
    if isinstance(found, Exception):
        raise found
    return found


class MemoryClip(Clip):
    """Images that a program has given, for the reader of videos. Its paths only name the frames."""

    is_on_disk = False

    def __init__(self, images: ImageList) -> None:
        names = (f"{t:06d}" for t in range(images.expected_length()))
        super().__init__(images.path.name, [images.path / name for name in names])
        self.images = images

    def iter_images(self, frames: Sequence[int]) -> Iterator[Array]:
        """Yield these frames (H, W, 3) uint8 RGB; one that is no image raises its error."""
        return map(self.images.read_image, frames)


class CroppedImageList(PreparedRecording):
    """The crops of images that a program has given; names, sizes and number are theirs."""

    def __init__(self, crops: StreamedCrops, images: ImageList) -> None:
        super().__init__(crops, str(images.path), range(len(crops.lengths)))
        self._images, self._sizes = images, crops.list_sizes()

    def _count_frames(self) -> int:
        return len(self._sizes)

    def frame_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return the names of the images."""
        return self._images.frame_names(name, num_frames)

    def frame_sizes(self, num_frames: int) -> Array:
        """Return the size of each image."""
        return self._sizes[:num_frames]

    def media(self) -> str | list[str]:
        """Return the paths of the images; "" unless all are files."""
        return self._images.media()


def stream_recordings(
    reader: Video,
    size: int,
    image_size: ImageSize,
    device: torch.device,
    held: contextlib.ExitStack,
) -> Iterator[PreparedRecording]:
    """Search the recordings of a reader one by one, and yield each as its crops.

    The reader's notes, and the recordings that are left out, are written to stderr.

    Args:
        reader: from `build_reader`.
        size, image_size: as for `StreamedCrops`.
        device: of the finder's networks.
        held: keeps the decoded frames of the latest recording, until the caller closes it.

    Raises:
        OSError, ValueError: no recording can be cropped.
    """
    left_out, has_crops = LeftOut(ValueError), False
    left_out.errors |= reader.left_out.errors
    shown = set(left_out.describe())
    reader.note_skipped_files()
    for number, recording in enumerate(reader.recordings):
        held.close()
        file, cropped = str(recording.source.absolute()), None
        with left_out.trying(file, announce=False), use_device(str(device)):
            clips = list(held.enter_context(reader.open_clips(number)))
            cropped = _open(StreamedCrops(reader, recording, clips, size, image_size), recording)
        for note in reader.notes:
            if note not in shown:
                write_line(note)
        reader.notes.clear()
        if cropped is None:
            left_out.errors.setdefault(file, OSError(NOTHING_CROPPED))
        else:
            has_crops = True
            yield cropped
    if not has_crops:
        left_out.raise_first()
    for line in left_out.describe():
        write_line(line)


def _open(crops: StreamedCrops, recording: Clip) -> PreparedRecording | None:
    if not len(crops.lengths):
        return None
    if isinstance(recording, MemoryClip):
        return CroppedImageList(crops, recording.images)
    return PreparedRecording(crops, str(recording.source.absolute()), range(len(crops.lengths)))
