"""VoxCeleb1: faces of celebrities in interviews, as FOMM cuts them or as frames of the release."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from components.data.media.files import is_video, natural_sort_key
from components.data.sources.train_test_videos import (
    LAYOUT,
    SplitVideoReader,
    iter_clip_frames,
)
from registry.raw import About, RawClip
from registry.roles import READERS

FRAMES_DIR = "unzippedIntervalFaces/data"  # <Name>/1.6/<video>/<track>/*.jpg
SPLIT_LISTS = {"train": "train_vox1.txt", "test": "test_vox1.txt"}


@READERS.register_module("readers/vox")
class Vox(SplitVideoReader):
    """One clip per video, called <person>#<video>#<start>#<end>; pairs are drawn by person.

    Args:
        raw: folder with train and test of FOMM's preprocessing, or with the frames of the release
            in unzippedIntervalFaces/data/<Name>/1.6/<video>/<track> and, for its split,
            train_vox1.txt and test_vox1.txt with names of persons.

    Raises:
        FileNotFoundError: there is no video.

    Source: fomm sec 4; monkeynet sec 4
    """

    about = About(
        title="VoxCeleb1",
        origin="www.robots.ox.ac.uk/~vgg/data/voxceleb; cut as in "
        "github.com/AliaksandrSiarohin/video-preprocessing",
        licence="CC BY 4.0 for the lists; videos of YouTube users",
        size="about 300 GB as 256-pixel images",
        layout=f"{LAYOUT}; or {FRAMES_DIR} and the lists train_vox1.txt and test_vox1.txt",
    )

    def __init__(self, *, raw: str) -> None:
        self.frames = Path(raw, FRAMES_DIR)
        self.test_persons: set[str] = set()
        if self.frames.is_dir():
            for path in Path(raw).rglob(SPLIT_LISTS["test"]):
                lines = path.read_text(encoding="utf-8").split()
                self.test_persons |= {Path(line).parts[0] for line in lines}
        else:
            super().__init__(raw=raw)

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train/id10001#7w0IBEWc9Qw#000993#001143`` ..., or ``<Name>/<video>/<track>``."""
        if not self.frames.is_dir():
            yield from self.videos
            return
        for person in sorted(self.frames.iterdir()):
            tracks = (p for p in person.glob("1.6/[!.]*/[!.]*") if p.is_dir() or is_video(p))
            for track in sorted(tracks, key=natural_sort_key):
                yield RawClip(
                    name=f"{person.name}/{track.parent.name}/{track.name}",
                    images=partial(iter_clip_frames, track),
                    split="test" if person.name in self.test_persons else "train",
                    identity=person.name,
                    file=track.relative_to(self.frames).as_posix(),
                )
