"""A project of SLEAP, written by sleap-io, beside its video."""

import shutil

from components.data.media.video_writer import write_video
from tests.support.readers.deeplabcut import FILES, scene


def write(root):
    """Write the project of two flies, one of them corrected by a person, and the video."""
    write_video(root / "flies.mp4", (scene(t, 100) for t in range(6)), 25)
    shutil.copy(FILES / "flies.slp", root)
