"""Crop a recording to its subjects for a prediction, by the command or by ``zoo.predict``."""

import contextlib
from collections.abc import Iterator, Sequence
from pathlib import Path

import numpy as np

from components.data.media.recording import Recording
from components.data.store.reader import FrameStore
from registry.type_aliases import Array
from zoo.tracking.inference.crops.cropping import Cropping
from zoo.tracking.inference.crops.prepared import PreparedRecording, list_recordings
from zoo.tracking.inference.crops.stored import store_crops
from zoo.tracking.inference.crops.streamed import stream_crops


@contextlib.contextmanager
def open_crops(
    cropping: Cropping, recording: Recording, folder: Path | None = None
) -> Iterator[PreparedRecording]:
    """Provide the crops of a recording's subjects, as a prepared set gives them.

    Args:
        cropping: the finder with its settings.
        recording: all of it is searched.
        folder: keeps the set, so that a later call needs no search. Without it, the set is
            temporary and holds no images. The crops are the same.

    Raises:
        OSError, ValueError: the recording cannot be cropped, or the set cannot be written.
        ConfigError: the folder holds the set of another recording.
    """
    with contextlib.ExitStack() as stack:
        if folder is None:
            store = stack.enter_context(stream_crops(cropping, recording))
        else:
            store = store_crops(cropping, recording, folder)
        crops: PreparedRecording
        if recording.is_single_image or not recording.is_on_disk:
            crops = CropsOfImages(store, recording)
        else:
            crops = list_recordings(store)[0]
        crops.needs_subject = cropping.is_learned
        yield crops


class CropsOfImages(PreparedRecording):
    """The crops of one image, or of those that a program has given, with their names and sizes."""

    def __init__(self, crops: FrameStore, whole: Recording) -> None:
        super().__init__(crops, str(whole.path), range(len(crops.lengths)))
        self._whole = whole
        self.images = whole.images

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
