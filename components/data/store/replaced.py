"""Notice that a recording of a set was replaced."""

from collections.abc import Iterator
from pathlib import Path

import numpy as np

from components.data.media.files import is_video
from components.data.media.images import read_frame
from components.data.store.originals import match_error
from components.data.store.reader import FrameStore
from components.data.store.repeat import digest_recording
from registry.type_aliases import Array


def is_replaced(store: FrameStore, clip: int) -> bool:
    """Return whether the video or the folder of a clip still exists, but shows something else.

    Its digest tells that it is the same. With another digest it may only have got new metadata or
    further images, so its frames are then compared with the stored crops.
    """
    file, digest = store.file(clip), store.recording_digest(clip)
    path = Path(file)
    is_recording = path.is_dir() or (path.is_file() and is_video(path))  # not a file of labels
    if digest is None or not is_recording or digest_recording(path) in (digest, None):
        return False
    stored = FrameStore(store.root, cache=False)  # at the size of the crops
    clips = (each for each in range(len(stored.lengths)) if stored.file(each) == file)
    try:
        return any(
            np.isinf(match_error(frame, stored.window(each, t), stored.image(each, t)))
            for each in clips
            for t, frame in _iter_originals(stored, each)
        )
    except OSError, ValueError:  # it is shorter or smaller now, or unreadable
        return True


def _iter_originals(store: FrameStore, clip: int) -> Iterator[tuple[int, Array]]:
    """Yield the index and the present original of each frame, unless its image was deleted."""
    path, names = Path(store.file(clip)), store.frame_names(clip)
    if not path.is_dir():
        return enumerate(store.open_video(clip).pick(map(int, names)))
    files = enumerate(path / name for name in names)
    return ((t, read_frame(file)) for t, file in files if file.is_file())
