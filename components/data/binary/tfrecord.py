"""Read TFRecord files without TensorFlow: their records, and the bytes features of an Example.

A record is its length (8 bytes, little-endian), a checksum of the length, the data, and a checksum
of the data; checksums are masked CRC-32C. The data are a protocol buffer.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from pathlib import Path

from components.data.binary.encodings import masked_crc32c, read_varint


def iter_records(path: str | Path) -> Iterator[tuple[int, int]]:
    """Yield the offset and length of each record's data, without reading the data.

    Raises:
        OSError: the file is damaged or truncated.
    """
    size = Path(path).stat().st_size
    with open(path, "rb") as file:
        offset = 0
        while offset < size:
            file.seek(offset)
            header = file.read(12)
            length = struct.unpack("<Q", header[:8])[0] if len(header) == 12 else size
            if len(header) < 12 or masked_crc32c(header[:8]) != struct.unpack("<I", header[8:])[0]:
                raise OSError(f"'{path}' is damaged at byte {offset}: not a TFRecord file.")
            if offset + length + 16 > size:
                raise OSError(f"'{path}' is cut short. Download it again.")
            yield offset + 12, length
            offset += length + 16


def read_bytes_features(path: str | Path, start: int, length: int) -> dict[str, bytes]:
    """Return the features of an Example that are one byte string, by name.

    Args:
        path: the file.
        start, length: from `iter_records`.

    Raises:
        ValueError: the data are not an Example.
    """
    with open(path, "rb") as file:
        file.seek(start)
        data = memoryview(file.read(length))
    result = {}
    for features in _iter_fields(data, 1):  # Example.features
        for entry in _iter_fields(features, 1):  # Features.feature, a map
            [name] = _iter_fields(entry, 1)
            for feature in _iter_fields(entry, 2):
                values = [
                    v for strings in _iter_fields(feature, 1) for v in _iter_fields(strings, 1)
                ]
                if len(values) == 1:
                    result[bytes(name).decode("utf-8")] = bytes(values[0])
    return result


def _iter_fields(data: memoryview, number: int) -> Iterator[memoryview]:
    """Yield the length-delimited fields of a message that have this number."""
    offset = 0
    while offset < len(data):
        tag, offset = read_varint(data, offset)
        wire_type = tag & 7
        if wire_type == 2:
            length, offset = read_varint(data, offset)
            if offset + length > len(data):
                raise ValueError("a field is longer than its message")
            if tag >> 3 == number:
                yield data[offset : offset + length]
            offset += length
        elif wire_type == 0:
            _, offset = read_varint(data, offset)
        elif wire_type in (1, 5):
            offset += 8 if wire_type == 1 else 4
        else:
            raise ValueError(f"unknown wire type {wire_type}")
