"""Prepared sets of long or non-square clips, and sets from before sizes and times were stored."""

import contextlib
import sqlite3
import tracemalloc
from functools import partial

import numpy as np
import pytest
from PIL import Image

from components.data.store.contact_sheets import write_contact_sheets
from components.data.store.reader import STORE_FILE, FrameStore
from components.data.store.writer import prepare
from registry.raw import About, RawClip


def iter_noise(length, shape=(32, 32, 3)):
    rng = np.random.default_rng(0)
    return (rng.integers(0, 200, shape, np.uint8) for _ in range(length))


class Reader:
    about = About(title="test", origin="here", licence="none", layout="nothing")
    image_size, lossless, own_recordings = 32, True, False
    keypoint_names = edges = flip_pairs = ()

    def __init__(self, *sources):
        self.sources = sources

    def clips(self):
        for index, images in enumerate(self.sources):
            yield RawClip(name=f"clip{index}", images=images)


@pytest.mark.slow
def test_memory_does_not_grow_with_the_length_of_a_clip(tmp_path):
    peaks = []
    for length in (300, 3000):
        tracemalloc.start()
        try:
            prepare(Reader(partial(iter_noise, length)), tmp_path / str(length), origin={})
            peaks.append(tracemalloc.get_traced_memory()[1])
        finally:
            tracemalloc.stop()
    assert peaks[1] < 1.2 * peaks[0]


@pytest.mark.slow
@pytest.mark.parametrize("workers", [0, 1])
def test_spooled_frames_arrive_in_order_and_leave_no_files(tmp_path, workers):
    prepare(Reader(partial(iter_noise, 600)), tmp_path, origin={}, workers=workers)
    store = FrameStore(tmp_path, 32)
    np.testing.assert_array_equal([store.image(0, t) for t in range(600)], list(iter_noise(600)))
    assert not (tmp_path / ".spool").exists()


def test_a_set_without_sizes_and_times_opens_and_can_be_extended(tmp_path):
    source = partial(iter_noise, 2, (20, 40, 3))
    prepare(Reader(source), tmp_path, origin={})
    with contextlib.closing(sqlite3.connect(tmp_path / STORE_FILE)) as database:
        database.executescript("DROP TABLE sizes; DROP TABLE timestamps; DROP TABLE scenes")
    store = FrameStore(tmp_path)
    assert store.recording_size(0) is store.recording_timestamps(0) is None
    prepare(Reader(source, source), tmp_path, origin={})
    store = FrameStore(tmp_path)
    assert [store.recording_size(clip) for clip in (0, 1)] == [None, (40, 20)]


@pytest.mark.parametrize(("shape", "expected"), [((20, 80), (32, 128)), ((60, 30), (128, 64))])
def test_contact_sheets_keep_the_aspect_ratio(tmp_path, shape, expected):
    prepare(Reader(partial(iter_noise, 1, (*shape, 3))), tmp_path, origin={})
    with Image.open(write_contact_sheets(tmp_path)[0]) as sheet:
        content = np.asarray(sheet)[-128:, :128].min(axis=2) < 255
    assert (content[:, 64].sum(), content[64].sum()) == expected
