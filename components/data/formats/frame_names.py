"""The names of frames: those of a video take no memory, however long it is."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import overload

from components.data.formats.spreadsheet import is_image_name
from registry.wording import list_some

MAX_LISTED_FRAMES = 5


@dataclass(frozen=True)
class FrameNames(Sequence[str]):
    """The names ``PREFIX/000000``, ``PREFIX/000001``, ... of a video's frames, made on demand."""

    prefix: str
    length: int

    def __eq__(self, other: object) -> bool:
        if isinstance(other, FrameNames):
            return (self.prefix, self.length) == (other.prefix, other.length)
        return self[:] == other if isinstance(other, list) else NotImplemented

    def __len__(self) -> int:
        return self.length

    @overload
    def __getitem__(self, index: int) -> str: ...

    @overload
    def __getitem__(self, index: slice) -> list[str]: ...

    def __getitem__(self, index: int | slice) -> str | list[str]:
        if isinstance(index, slice):
            return [self[t] for t in range(self.length)[index]]
        return f"{self.prefix}/{range(self.length)[index]:06d}"


def names_in(media: str | Sequence[str], length: int) -> Sequence[str]:
    """Return the names of the first ``length`` frames of a video, or of some image files."""
    if isinstance(media, str) and not (length == 1 and is_image_name(media)):
        return FrameNames(Path(media).stem, length)
    return [Path(file).name for file in ([media] if isinstance(media, str) else media[:length])]


def list_frames(names: Iterable[str]) -> str:
    """Return the first distinct names, quoted, and how many more there are."""
    return list_some((f"'{name}'" for name in dict.fromkeys(names)), MAX_LISTED_FRAMES)
