"""Read what a test has written."""

from pathlib import Path

from components.data.media.recording import Recording


def iter_frames(path):
    return iter(Recording(Path(path)))
