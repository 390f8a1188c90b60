"""Reading TensorFlow checkpoints (``.index`` and ``.data-*``) without TensorFlow.

The index is a LevelDB table: a footer points to an index block, which points to data blocks; a
block is a sorted list of keys, each stored without the prefix that it shares with the one before.
The values are protocol buffers: a header under the empty key, otherwise the location of a tensor's
bytes. Files may come from anyone, so every offset and size is checked against the file before use,
and every block and tensor that is read against its checksum.
"""

import math
import re
import struct
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from components.data.binary.encodings import iter_fields, masked_crc32c, read_varint
from registry.errors import ConfigError, prefix_errors

TABLE_MAGIC = 0xDB4775248B80FB57
MAX_INDEX_BYTES = 1 << 20  # bytes; the index of a model with 500 variables has 30 kB
MAX_KEY_BYTES = 512
MAX_RANK = 8
FLOAT32 = 1  # in the enumeration DataType
# field numbers of the messages BundleHeaderProto and BundleEntryProto
NUM_SHARDS, ENDIANNESS = 1, 2
DTYPE, SHAPE, SHARD_ID, OFFSET, SIZE, CHECKSUM, SLICES = range(1, 8)

Fields = dict[int, Any]  # by field number; one that is 0 is left out
DAMAGE_ERRORS = (ValueError, LookupError, TypeError, struct.error)
ADVICE = "Copy or download it again."


def read(path: str | Path, select: Callable[[str], bool]) -> dict[str, NDArray[np.float32]]:
    """Return the selected variables of a checkpoint, by name.

    Args:
        path: ``model.ckpt-NUMBER``, or one of the files that begin with it.
        select: predicate on a variable's name; other variables are not read.

    Raises:
        ConfigError: files are missing, truncated or damaged, or hold something unsupported.
    """
    data_files = files(path)
    index = data_files.pop("index")
    if index.stat().st_size > MAX_INDEX_BYTES:
        raise ConfigError(
            f"{index} is not a checkpoint's index: it has over {MAX_INDEX_BYTES} bytes."
        )
    problem = f"{index} is not an index of a TensorFlow checkpoint, or is damaged"
    with prefix_errors(problem, *DAMAGE_ERRORS, advice=ADVICE):
        entries = dict(_iter_entries(index.read_bytes()))
        if b"" not in entries:
            raise ValueError("it has no header")
        header = dict(iter_fields(entries.pop(b"")))
        if header.get(ENDIANNESS):
            raise ValueError("its numbers are big-endian")
        names = filter(select, map(bytes.decode, entries))
        selected = {name: dict(iter_fields(entries[name.encode()])) for name in names}
    arrays: dict[str, NDArray[np.float32]] = {}
    remaining_bytes = sum(file.stat().st_size for file in data_files.values())
    for name, entry in selected.items():
        with prefix_errors(f"{index}: cannot read '{name}'", *DAMAGE_ERRORS, advice=ADVICE):
            shard, num_shards = entry.get(SHARD_ID, 0), header.get(NUM_SHARDS, 0)
            file = data_files.get(f"data-{shard:05d}-of-{num_shards:05d}")
            if file is None:
                raise ValueError(f"it is in file {shard} of {num_shards}, which is missing")
            remaining_bytes -= entry.get(SIZE, 0)
            if remaining_bytes < 0:
                raise ValueError("tensors overlap")
            arrays[name] = _read_tensor(entry, file)
    return arrays


def files(path: str | Path) -> dict[str, Path]:
    """Return the files of a checkpoint by extension: ``index``, ``data-00000-of-00001`` ...

    Raises:
        ConfigError: there is no index, or no data file beside it.
    """
    prefix = re.sub(r"\.(index|meta|data-\d+-of-\d+)$", "", str(path))
    index = Path(f"{prefix}.index")
    if not index.is_file():
        raise ConfigError(
            f"there is no file '{index}'. Give a TensorFlow checkpoint: the path that its .index "
            "and its .data-00000-of-00001 begin with."
        )
    data = sorted(p for p in index.parent.iterdir() if p.name.startswith(f"{index.stem}.data-"))
    if not data:
        raise ConfigError(f"{index} has no .data-00000-of-00001 beside it. Copy that file too.")
    return {"index": index, **{file.name.removeprefix(f"{index.stem}."): file for file in data}}


def _iter_entries(data: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield keys and values of a table, whose keys must ascend."""
    if len(data) < 48 or struct.unpack("<Q", data[-8:])[0] != TABLE_MAGIC:
        raise ValueError("it does not end like a table")
    _, position = _read_handle(data[-48:-8], 0)  # of the meta index block, which is not used
    index_handle, _ = _read_handle(data[-48:-8], position)
    previous_key: bytes | None = None
    for _, handle in _iter_block(data, index_handle):
        for key, value in _iter_block(data, _read_handle(handle, 0)[0]):
            if previous_key is not None and key <= previous_key:
                raise ValueError("its keys are not in order")
            previous_key = key
            yield key, value


def _iter_block(data: bytes, handle: tuple[int, int]) -> Iterator[tuple[bytes, bytes]]:
    """Yield the keys and values of the block with this offset and size."""
    offset, size = handle
    if offset + size + 5 > len(data):
        raise ValueError("a block is beyond its end")
    content, compression = data[offset : offset + size], data[offset + size]
    (checksum,) = struct.unpack_from("<I", data, offset + size + 1)
    if masked_crc32c(data[offset : offset + size + 1]) != checksum:
        raise ValueError("the checksum of a block is wrong")
    if compression:
        raise ValueError("it is compressed, unlike TensorFlow's")
    (restarts,) = struct.unpack("<I", content[-4:])
    end = size - 4 * (restarts + 1)
    position, key = 0, b""
    while position < end:
        shared, position = read_varint(content, position)
        unshared, position = read_varint(content, position)
        length, position = read_varint(content, position)
        stop = position + unshared + length
        if shared > len(key) or shared + unshared > MAX_KEY_BYTES or stop > end:
            raise ValueError("an entry is beyond its block")
        key = key[:shared] + content[position : position + unshared]
        yield key, content[position + unshared : stop]
        position = stop
    if position != end:
        raise ValueError("a block is beyond its end")


def _read_handle(data: bytes, position: int) -> tuple[tuple[int, int], int]:
    """Return a block's offset and size, and the position after them."""
    offset, position = read_varint(data, position)
    size, position = read_varint(data, position)
    return (offset, size), position


def _read_tensor(entry: Fields, file: Path) -> NDArray[np.float32]:
    if entry.get(DTYPE, 0) != FLOAT32:
        raise ValueError("it is not float32")
    if SLICES in entry:
        raise ValueError("it is stored in slices")
    axes = (axis for key, axis in iter_fields(entry.get(SHAPE, b"")) if key == 2)
    shape = [int(dict(iter_fields(axis)).get(1, 0)) for axis in axes]
    offset, size = entry.get(OFFSET, 0), entry.get(SIZE, 0)
    if len(shape) > MAX_RANK or size != 4 * math.prod(shape):
        raise ValueError(f"its shape {tuple(shape)} does not match its {size} bytes")
    if offset + size > file.stat().st_size:
        raise ValueError("the file is truncated")
    with file.open("rb") as stream:
        stream.seek(offset)
        data = stream.read(size)
    if masked_crc32c(data) != entry.get(CHECKSUM, 0):
        raise ValueError("its checksum is wrong")
    return np.frombuffer(data, "<f4").reshape(shape).astype(np.float32)
