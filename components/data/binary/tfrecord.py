"""Read TFRecord files without TensorFlow: their frames, and the byte strings of tf.train.Example.

A record is its length (8 bytes, little-endian), a checksum of the length, the data, and a checksum
of the data; checksums are masked CRC-32C. The data are a protocol buffer.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from pathlib import Path

_POLYNOMIAL = 0x82F63B78


def _table() -> list[int]:
    found = []
    for byte in range(256):
        for _ in range(8):
            byte = byte >> 1 ^ (_POLYNOMIAL if byte & 1 else 0)
        found.append(byte)
    return found


_TABLE = _table()


def masked_crc(data: bytes) -> int:
    """Return the masked CRC-32C of a few bytes, as TFRecord files have it."""
    crc = 0xFFFFFFFF
    for byte in data:
        crc = crc >> 8 ^ _TABLE[(crc ^ byte) & 0xFF]
    crc ^= 0xFFFFFFFF
    return ((crc >> 15 | crc << 17) + 0xA282EAD8) & 0xFFFFFFFF


def iter_records(path: str | Path) -> Iterator[tuple[int, int]]:
    """Yield where the data of each record begin, and their length, without reading them.

    Raises:
        OSError: the file is damaged or cut short.
    """
    size = Path(path).stat().st_size
    with open(path, "rb") as file:
        at = 0
        while at < size:
            file.seek(at)
            head = file.read(12)
            length = struct.unpack("<Q", head[:8])[0] if len(head) == 12 else size
            if len(head) < 12 or masked_crc(head[:8]) != struct.unpack("<I", head[8:])[0]:
                raise OSError(f"'{path}' is damaged at byte {at}: not a TFRecord file.")
            if at + length + 16 > size:
                raise OSError(f"'{path}' is cut short. Download it again.")
            yield at + 12, length
            at += length + 16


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
    found = {}
    for features in _fields(data, 1):  # Example.features
        for entry in _fields(features, 1):  # Features.feature, a map
            [name] = _fields(entry, 1)
            for feature in _fields(entry, 2):
                values = [v for strings in _fields(feature, 1) for v in _fields(strings, 1)]
                if len(values) == 1:
                    found[bytes(name).decode("utf-8")] = bytes(values[0])
    return found


def _fields(data: memoryview, number: int) -> Iterator[memoryview]:
    """Yield the length-delimited fields of a message that have this number."""
    at = 0
    while at < len(data):
        key, at = _varint(data, at)
        kind = key & 7
        if kind == 2:
            length, at = _varint(data, at)
            if at + length > len(data):
                raise ValueError("a field is longer than its message")
            if key >> 3 == number:
                yield data[at : at + length]
            at += length
        elif kind == 0:
            _, at = _varint(data, at)
        elif kind in (1, 5):
            at += 8 if kind == 1 else 4
        else:
            raise ValueError(f"unknown wire type {kind}")


def _varint(data: memoryview, at: int) -> tuple[int, int]:
    value = shift = 0
    while at < len(data) and shift < 64:
        value |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if not data[at - 1] & 0x80:
            return value, at
    raise ValueError("a number does not end")
