"""What prediction reads of the clips that were cut from recordings."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Protocol

from components.data.media.resize import Crop
from components.data.media.video import VideoReader
from registry.type_aliases import Array


class Crops(Protocol):
    """A `FrameStore`, which documents these members, or the `StreamedCrops` of one recording."""

    root: Path
    about: dict[str, Any]
    lengths: Array

    @property
    def crop_scale(self) -> float | None:
        """Side of the crops relative to the subject's length; None for whole frames."""

    def name(self, clip: int) -> str:
        """Return the name of a clip."""

    def finding(self, clip: int) -> dict[str, Any]:
        """Return what the subject finder has said of a clip."""

    def frame_name(self, clip: int, t: int) -> str:
        """Return the name of a frame within its clip."""

    def window(self, clip: int, t: int) -> Crop:
        """Return the rectangle of the original frame that a crop shows."""

    def subject_png(self, clip: int, t: int) -> bytes | None:
        """Return the finder's mask of that rectangle."""

    def iter_images(self, clip: int, frames: Sequence[int]) -> Iterator[Array]:
        """Yield the crops of ascending frames of a clip."""

    def open_video(self, clip: int) -> VideoReader:
        """Return the video that a clip was cut from."""

    def recording_size(self, clip: int) -> tuple[int, int] | None:
        """Return the size of a clip's original frames."""

    def recording_timestamps(self, clip: int) -> Array | None:
        """Return the times of all frames of a clip's recording."""
