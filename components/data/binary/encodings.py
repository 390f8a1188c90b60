"""Varints and masked CRC-32C checksums, as TFRecord files and TensorFlow checkpoints use them."""

from collections.abc import Iterator
from typing import Any

CRC32C_POLYNOMIAL = 0x82F63B78  # Castagnoli's, reflected


def _build_crc_table() -> list[int]:
    table = []
    for value in range(256):
        for _ in range(8):
            value = (value >> 1) ^ (CRC32C_POLYNOMIAL if value & 1 else 0)
        table.append(value)
    return table


_CRC_TABLE = _build_crc_table()


def masked_crc32c(data: bytes) -> int:
    """Return the CRC-32C of the bytes, rotated and offset as LevelDB and TFRecord files store it.

    Example:
        >>> hex(masked_crc32c(b"123456789"))  # the CRC itself is 0xe3069283
        '0xc78ab0e5'
    """
    crc = 0xFFFFFFFF
    for byte in data:  # about ten million per second: a model's weights take seconds
        crc = _CRC_TABLE[(crc ^ byte) & 0xFF] ^ (crc >> 8)
    crc ^= 0xFFFFFFFF
    return ((crc >> 15 | crc << 17) + 0xA282EAD8) & 0xFFFFFFFF


def read_varint(data: bytes | memoryview, offset: int) -> tuple[int, int]:
    r"""Return the base-128 integer that starts at ``offset``, and the offset after it.

    Example:
        >>> read_varint(b"\x96\x01", 0)
        (150, 2)

    Raises:
        ValueError: it does not end within the data, or within ten bytes (64 bits).
    """
    value = 0
    for index, byte in enumerate(data[offset : offset + 10]):
        value |= (byte & 0x7F) << (7 * index)
        if byte < 0x80:
            return value, offset + index + 1
    raise ValueError("a number has no end")


def iter_fields(data: bytes | memoryview) -> Iterator[tuple[int, Any]]:
    """Yield the number and the value of each field of a protocol buffer: an integer, or bytes.

    Raises:
        ValueError: a field has an unknown type, or does not end within the data.
    """
    offset = 0
    while offset < len(data):
        tag, offset = read_varint(data, offset)
        wire_type = tag & 7
        if wire_type not in (0, 1, 2, 5):
            raise ValueError(f"unknown wire type {wire_type}")
        if wire_type == 0:
            value, offset = read_varint(data, offset)
            yield tag >> 3, value
            continue
        fixed = {1: 8, 5: 4}.get(wire_type)
        length, start = (fixed, offset) if fixed else read_varint(data, offset)
        if (offset := start + length) > len(data):
            raise ValueError("a field is longer than its message")
        content = data[start:offset]
        yield tag >> 3, int.from_bytes(content, "little") if fixed else content
