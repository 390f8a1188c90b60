"""BAIR: TFRecord files written here from the description of the format, with their checksums."""

import struct

import numpy as np

from components.data.binary.encodings import masked_crc32c


def varint(value):
    """Return a protocol buffer's variable-length number."""
    out = b""
    while value > 127:
        out, value = out + bytes([value & 127 | 128]), value >> 7
    return out + bytes([value])


def field(number, data):
    """Return a length-delimited field."""
    return varint(number << 3 | 2) + varint(len(data)) + data


def example(features):
    """Return a tf.train.Example of byte strings and lists of floats."""
    entries = b""
    for name, value in features.items():
        if isinstance(value, bytes):
            feature = field(1, field(1, value))
        else:
            feature = field(2, field(1, struct.pack(f"<{len(value)}f", *value)))
        entries += field(1, field(1, name.encode()) + field(2, feature))
    return field(1, entries)


def record(data):
    """Return the data framed as in a TFRecord file."""
    length = struct.pack("<Q", len(data))
    sums = (struct.pack("<I", masked_crc32c(part)) for part in (length, data))
    return length + next(sums) + data + next(sums)


def picture(trajectory, t):
    """Frame t: red is the trajectory, green 8 t, blue a ramp."""
    image = np.zeros((64, 64, 3), np.uint8)
    image[..., 0], image[..., 1], image[..., 2] = trajectory, 8 * t, np.arange(64)
    return image


def write(root, trajectories=2):
    """Write some trajectories of 30 frames for training and for testing."""
    for split in ("train", "test"):
        folder = root / "softmotion30_44k" / split
        folder.mkdir(parents=True)
        with open(folder / "traj_0_to_255.tfrecords", "wb") as file:
            for trajectory in range(trajectories):
                features = {}
                for t in range(30):
                    features[f"{t}/image_aux1/encoded"] = picture(trajectory, t).tobytes()
                    features[f"{t}/action"] = [0.5, t, 0.0, 0.0]
                file.write(record(example(features)))
