"""VoxCeleb2: utterances of persons."""

from components.data.media.video_writer import write_video
from tests.support.readers.split_videos import frames


def write(root):
    """Write two utterances of two persons for training, and one for testing."""
    for name in (
        "dev/mp4/id00012/21U/00001",
        "dev/mp4/id00012/21U/00002",
        "dev/mp4/id00015/x-_/00010",
        "test/mp4/id00017/abc/00001",
    ):
        write_video(root / f"{name}.mp4", frames(90, 60), 25)
