"""The names of a video's frames, which take no memory however long it is."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import overload


@dataclass(frozen=True)
class FrameNames(Sequence[str]):
    """The names ``PREFIX/000000``, ``PREFIX/000001``, ... of a video's frames, made on demand."""

    prefix: str
    length: int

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
