"""A temporary prepared set without images, whose crops are cut when they are read."""

import contextlib
import sqlite3
from collections.abc import Iterator, Sequence
from itertools import repeat

from components.data.media.frame_iterators import iter_images
from components.data.media.recording import Recording
from components.data.media.video import VideoReader
from components.data.sources.find_clips import name_frames
from components.data.store.encode import Size, encode_clip, encode_crop, iter_clip_images
from components.data.store.reader import FrameStore
from components.data.store.writer import prepare_temporary
from registry.image_size import ImageSize
from registry.raw import RawClip
from zoo.tracking.inference.crops.cropping import Cropping

SUFFIX = ".jpg"  # as in the set of a video


class StreamedStore(FrameStore):
    """The crops of one recording, each of which is encoded from its frame when it is read.

    Args:
        database: the set, whose rows have no images.
        recording: what was searched.
        clips: those that were written to the set; they give the frames.
        image_size: as for `FrameStore`.
    """

    def __init__(
        self,
        database: sqlite3.Connection,
        recording: Recording,
        clips: Sequence[RawClip],
        image_size: ImageSize,
    ) -> None:
        self._temporary = database
        self._video = recording.reader
        self._sources = {clip.name: clip for clip in clips}
        super().__init__(recording.path, image_size, cache=False)

    def open_video(self, clip: int) -> VideoReader:
        """Return the reader of the search, which has already counted and timed the frames."""
        assert self._video is not None
        return self._video

    def _connect(self) -> sqlite3.Connection:
        return self._temporary

    def _iter_encoded(self, clip: int, frames: Sequence[int]) -> Iterator[bytes]:
        source = self._sources[self.name(clip)]
        images = zip(source.frames, iter_clip_images(source))
        lost = OSError(f"'{source.name}' has lost frames since its search. Predict it again.")
        for t in frames:
            wanted = self.frame_name(clip, t)
            image = next((image for name, image in images if name == wanted), lost)
            if isinstance(image, Exception):
                raise image
            yield encode_crop(image, self.window(clip, t), self.about["image_size"], SUFFIX)


@contextlib.contextmanager
def stream_crops(cropping: Cropping, recording: Recording) -> Iterator[FrameStore]:
    """Search a recording, and provide its crops; within the context, its frames stay cached.

    Raises:
        OSError, ValueError: the recording cannot be cropped.
    """
    with contextlib.ExitStack() as stack:
        with cropping.open_reader(recording) as reader:
            clips = list(stack.enter_context(reader.open_clips(0)))
        sizes = _measure_frames(recording, clips)
        results = (
            (clip, encode_clip(clip, cropping.size, "stretch", SUFFIX, frame_sizes=own))
            for clip, own in zip(clips, sizes)
        )
        origin = cropping.describe_origin(recording)
        database = prepare_temporary(reader, results, origin=origin, image_size=cropping.size)
        stack.callback(database.close)
        if not database.execute("SELECT 1 FROM clips").fetchone():
            raise OSError(f"none of the frames of '{recording.path}' could be cropped.")
        yield StreamedStore(database, recording, clips, cropping.image_size)


def _measure_frames(
    recording: Recording, clips: Sequence[RawClip]
) -> list[Iterator[Size | Exception]]:
    """Return for each clip the size of each frame, or the error of reading it."""
    if (size := recording.size) is not None:
        return [repeat(size, len(clip.frames)) for clip in clips]
    numbers = range(recording.expected_length)
    images = zip(name_frames(recording, numbers), iter_images(numbers, recording.read))
    sizes = {
        name: image if isinstance(image, Exception) else image.shape[1::-1]
        for name, image in images
    }
    return [map(sizes.__getitem__, clip.frames) for clip in clips]
