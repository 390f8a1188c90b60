"""Crops that are cut while the frames of a recording are read, so that no set is written.

They go through the size and the compression of a prepared set, since a model has learned from such
images, and so that ``zoo.predict`` gives the same points as the command.
"""

import contextlib
from collections.abc import Iterator, Sequence
from typing import Any

import cv2
import numpy as np

from components.data.media.frame_iterators import iter_images
from components.data.media.recording import Recording
from components.data.media.resize import Crop, fit_image, overlaps_image, source_window
from components.data.media.video import VideoReader
from components.data.sources.find_clips import name_frames
from components.data.store.encode import encode_crop, iter_clip_images, round_box
from components.data.store.subject_tables import encode_subject
from registry.image_size import as_pair
from registry.raw import RawClip
from registry.runtime.device import use_device
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.tracking.inference.crops.cropping import NOTHING_CROPPED, Cropping
from zoo.tracking.inference.crops.prepared import PreparedRecording
from zoo.tracking.inference.crops.protocol import Crops

Size = tuple[int, int]  # width and height


class StreamedCrops:
    """The `Crops` of one recording. It holds the finder's boxes and masks, but no images.

    As a prepared set does, it leaves out the frames that cannot be read or lie beside their box.

    Args:
        cropping: how they are cut.
        recording: where its frames are.
        clips: what its finder has found in it.
    """

    def __init__(self, cropping: Cropping, recording: Recording, clips: Sequence[RawClip]) -> None:
        self.root, self.crop_scale = recording.path, cropping.scale
        self.about: dict[str, Any] = {"reader": "video", "options": cropping.describe(recording)}
        self._video = recording.reader
        self._size, self._image_size = cropping.size, cropping.image_size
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


def _measure_frames(recording: Recording) -> dict[str, Size] | Size | None:
    """Return the size of each readable image by its name, or that of a video."""
    if recording.size is not None:
        return recording.size
    numbers = range(recording.expected_length)
    images = zip(name_frames(recording, numbers), iter_images(numbers, recording.read))
    return {name: image.shape[1::-1] for name, image in images if not isinstance(image, Exception)}


def _advance(images: Iterator[tuple[int, Any]], index: int, name: str) -> Array:
    """Return the image with this index, passing over those before it."""
    ended = OSError(f"'{name}' has lost frames since its subject was found. Predict it again.")
    found: Array | Exception = next((each for t, each in images if t == index), ended)
    if isinstance(found, Exception):
        raise found
    return found


class CropsOfImages(PreparedRecording):
    """The crops of one image, or of those that a program has given, with their names and sizes."""

    def __init__(self, crops: Crops, whole: Recording) -> None:
        super().__init__(crops, str(whole.path), range(len(crops.lengths)))
        self._whole, self.images = whole, whole.images

    def _count_frames(self) -> int:
        return self._whole.expected_length

    def image_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return the names of the images."""
        return self._whole.image_names(name, num_frames)

    def frame_sizes(self, num_frames: int) -> Array:
        """Return the size of each image."""
        return np.array([self._whole.size_of(t) for t in range(num_frames)])

    def media(self) -> str | list[str]:
        """Return the paths of the images; "" unless all are files."""
        return self._whole.media()


@contextlib.contextmanager
def stream_crops(cropping: Cropping, recording: Recording) -> Iterator[PreparedRecording]:
    """Search a recording, and provide its crops; within the context, its frames stay decoded.

    The finder's notes are written to stderr.

    Raises:
        OSError, ValueError: the recording cannot be cropped.
    """
    with contextlib.ExitStack() as stack:
        with use_device(cropping.device):
            reader = cropping.make_reader(recording)
            clips = list(stack.enter_context(reader.open_clips(0)))
        for note in reader.notes:
            write_line(note)
        crops = StreamedCrops(cropping, recording, clips)
        if not len(crops.lengths):
            raise OSError(NOTHING_CROPPED.format(recording.path))
        if recording.is_single_image or not recording.is_on_disk:
            yield CropsOfImages(crops, recording)
        else:
            yield PreparedRecording(
                crops, str(recording.path.absolute()), range(len(crops.lengths))
            )
