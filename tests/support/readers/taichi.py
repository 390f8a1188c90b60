"""Videos in train and test."""

from tests.support.readers.split_videos import write

__all__ = ["write"]
