"""Prepared sets: what is written, by hand values; interruptions, damage, and reading them."""

import json
import os
import shutil
import signal
import sqlite3
import sys
import time
from contextlib import closing
from functools import partial

import cv2
import numpy as np
import pytest

from components.data.media.frame_iterators import iter_images, iter_video_frames
from components.data.store.reader import STORE_FILE, FrameStore
from components.data.store.validate import validate_store
from components.data.store.writer import prepare
from components.datasets.frames import Frames
from components.datasets.poses import Poses
from registry.errors import ConfigError
from registry.raw import About, RawClip
from tests.support import processes
from tests.support.cases import sweep
from tests.support.platforms import posix_only

ABOUT = About(title="test", origin="here", licence="none", layout="nothing")


class Reader:
    """Clips a, b, c of 3, 1 and 5 images of 40 x 20 pixels with two points."""

    about, image_size, lossless, own_recordings = ABOUT, 16, True, False
    keypoint_names, edges, flip_pairs = ("head", "tail"), ((0, 1),), ((0, 1),)

    def __init__(self, folder, **changes):
        self.folder, self.changes = folder, changes
        for name, length in (("a", 3), ("b", 1), ("c", 5)):
            for t in range(length):
                image = np.zeros((20, 40, 3), np.uint8)
                image[:, 10:30] = 10 * ord(name) % 256, 20 * t, 200
                cv2.imwrite(str(folder / f"{name}{t}.png"), image[..., ::-1])

    def clips(self):
        for name, length in (("a", 3), ("b", 1), ("c", 5)):
            paths = [self.folder / f"{name}{t}.png" for t in range(length)]
            points = np.tile([[15.0, 5.0], [24.5, np.nan]], (length, 1, 1))
            points[0, 1] = 30, 10
            given = dict(
                images=partial(iter_images, paths),
                split="test" if name == "c" else "train",
                identity="twin" if name in "ab" else "",
                boxes=np.tile([10, 0, 20, 20], (length, 1)),
                xy=points,
            )
            yield RawClip(name=name, **(given | self.changes.get(name, {})))


@pytest.fixture
def made(tmp_path):
    (tmp_path / "raw").mkdir()
    reader = Reader(tmp_path / "raw")
    done = prepare(reader, tmp_path / "set", origin={"reader": "test", "options": {}})
    assert done == (3, 9, 3, [])
    return tmp_path / "set"


def test_pixels_points_and_names(made):
    data = Frames(root=str(made), image_size=16, split="test", pair_range=(1, 1))
    assert len(data) == 5
    assert data.keypoint_names == ("head", "tail")
    assert data.edges == data.flip_pairs == ((0, 1),)
    item = data.sample(2, np.random.default_rng(0))
    assert item["name"] == "c/000002"
    assert (item["target"] == (10 * ord("c") % 256, 40, 200)).all()
    assert item["source"][0, 0, 1] in (20, 60)
    assert item["size"].tolist() == [20, 20]
    # pixel 15 of the image is pixel 5 of 20 in the crop, whose centre is at (2 * 5 + 1) / 20 - 1
    np.testing.assert_allclose(item["keypoints"], [[-0.45, -0.45], [np.nan, np.nan]], atol=1e-6)
    assert item["visible"].tolist() == [1, 0]
    assert data.keypoints(2) is None
    np.testing.assert_allclose(data.keypoints(0), [[-0.45, -0.45], [1.05, 0.05]], atol=1e-6)
    assert data.sample(0, np.random.default_rng(0))["visible"].tolist() == [1, 0]  # outside


def test_other_sizes_patterns_halves_and_clips_of_one_frame(made):
    data = Frames(root=str(made), image_size=8, include=("[!c]",))
    assert (len(data), data.skipped_clips) == (3, ["b"])
    assert data.image(0).shape == (8, 8, 3)
    assert data.clip_ranges() == [("a", range(3))]
    halves = [
        Frames(root=str(made), image_size=8, split="test", half=h) for h in ("first", "second")
    ]
    assert [data.clip_ranges() for data in halves] == [[("c", range(3))], [("c", range(3, 5))]]
    names = [halves[1].sample(i, np.random.default_rng(0))["name"] for i in range(2)]
    assert names == ["c/000003", "c/000004"]
    with pytest.raises(
        ValueError, match=r"no clip of .* split='val'.* Its splits are 'train', 'test'"
    ):
        Frames(root=str(made), image_size=8, split="val")
    with pytest.raises(ValueError, match="a prepared set, in which crop is already decided"):
        Frames(root=str(made), image_size=8, crop=(0, 0, 4, 4))


def test_random_pairs_of_an_identity_and_reconstruction(made):
    data = Frames(root=str(made), image_size=16, pair="random", id_sampling=True)
    assert len(data) == 2  # the twin, and the clip without identity
    drawn = [data.sample(1, np.random.default_rng(seed)) for seed in range(50)]
    assert {item["name"].split("/")[0] for item in drawn} == {"a", "b"}
    later = [int(i["target"][0, 0, 1]) - int(i["source"][0, 0, 1]) for i in drawn]
    assert min(later) == 0 < max(later)
    first = Frames(root=str(made), image_size=16, pair="first")
    assert len(first) == 9
    item = first.sample(8, np.random.default_rng(0))
    assert (item["source"][0, 0, 1], item["target"][0, 0, 1]) == (0, 80)


def test_poses_of_a_set_are_those_of_its_crops(made):
    poses = Poses(source=str(made), split="train", select=("head",))
    assert len(poses) == 4
    np.testing.assert_allclose(poses.keypoints(0), [[-0.45, -0.45]], atol=1e-6)
    assert len(Poses(source=str(made))) == 3  # complete ones: the first of each clip


def test_individuals_in_two_parts_are_recorded(made, tmp_path):
    assert FrameStore(made).about["shared"] == []
    reader = Reader(tmp_path / "raw", c={"identity": "twin"})
    prepare(reader, tmp_path / "other", origin={"reader": "test"})
    assert FrameStore(tmp_path / "other").about["shared"] == [["test", "train", 1, "twin"]]
    remarks = validate_store(tmp_path / "other").remarks
    assert "test and train share 1 identities, such as twin." in remarks


def test_a_second_run_adds_nothing_and_another_set_is_refused(made, tmp_path):
    before = (made / STORE_FILE).read_bytes()
    reader = Reader(tmp_path / "raw")
    origin = {"reader": "test", "options": {}}
    assert prepare(reader, made, origin=origin) == (3, 9, 0, [])
    assert (made / STORE_FILE).read_bytes() == before
    with pytest.raises(
        ConfigError, match=r"was prepared with image_size=16, not 32. Choose another"
    ):
        prepare(reader, made, origin=origin, image_size=32)


@pytest.mark.promise("Unusable input of `prepare`")
def test_what_is_damaged_is_left_out_and_said(tmp_path):
    (tmp_path / "raw").mkdir()
    boxes = np.tile([10, 0, 20, 20], (5, 1))
    boxes[1] = 10, 0, 0, 20
    boxes[2] = 90, 0, 20, 20
    points = np.full((5, 2, 2), np.inf)
    reader = Reader(tmp_path / "raw", c={"boxes": boxes, "xy": points})
    for name in ("a1", "b0"):
        whole = (tmp_path / "raw" / f"{name}.png").read_bytes()
        (tmp_path / "raw" / f"{name}.png").write_bytes(whole[: len(whole) // 2])
    done = prepare(reader, tmp_path / "set", origin={})
    assert (done.clips, done.frames) == (2, 5)
    told = dict(done.skipped)
    assert list(told) == ["a/000001", "b", "c/000001", "c/000002"]
    assert "is damaged or cut short" in told["a/000001"]
    assert "is damaged or cut short" in told["b"]
    assert told["c/000001"] == "its box (10, 0, 0, 20) is empty"
    assert "lies outside the image of 40 x 20" in told["c/000002"]
    read = FrameStore(tmp_path / "set", 16)
    assert read.labelled.tolist() == [0, 1]
    assert prepare(reader, tmp_path / "set", origin={}) == (2, 5, 0, done.skipped)


def test_frames_of_a_video_by_number(tmp_path):
    from components.data.media.video_writer import write_video

    path = tmp_path / "v.mp4"
    write_video(path, (np.full((16, 16, 3), 20 * t, np.uint8) for t in range(10)), 10)
    found = [round(frame.mean() / 20) for frame in iter_video_frames(path, [1, 2, 7])]
    assert found == [1, 2, 7]
    assert len(list(iter_video_frames(path))) == 10
    *frames, error = iter_video_frames(path, [8, 12])
    assert len(frames) == 1
    assert "ends before frame 12" in str(error)


def test_an_incomplete_set_is_refused(made):
    with closing(sqlite3.connect(made / STORE_FILE)) as database, database:
        database.execute("DELETE FROM about WHERE key = 'complete'")
    with pytest.raises(ValueError, match="is not complete: its preparation was interrupted"):
        FrameStore(made, 16)


def test_every_format_is_readable_by_others(made):
    with closing(sqlite3.connect(made / STORE_FILE)) as database, database:
        [[points, image]] = database.execute(
            "SELECT points, image FROM frames WHERE name = '000001' AND number < 3"
        )
    assert json.loads(points) == [[15, 5, 2], [0, 0, 0]]
    assert image.startswith(b"\x89PNG")


SLOW = """
import os, sys, time
from dataclasses import replace
from pathlib import Path
from components.data.store import writer
from tests.components.data.store.test_store import Reader

class Slow(Reader):
    def clips(self):
        for repeat in range(30):
            for clip in super().clips():
                time.sleep(0.003)
                yield replace(clip, name=f"{clip.name}{repeat}")

writer.CLIPS_PER_TRANSACTION = 4
reader = Slow(Path(sys.argv[1]))
os.setsid()  # to be killed with its workers
print("ready", flush=True)
writer.prepare(reader, sys.argv[2], origin={}, workers=int(sys.argv[3]))
"""


@posix_only
@pytest.mark.parametrize("kills", sweep([4, 12], slow=[4], promise="Unusable input of `prepare`"))
def test_killed_at_any_time_it_ends_in_the_same_bytes(tmp_path, kills):
    (tmp_path / "raw").mkdir()

    def start(folder, workers):
        command = [sys.executable, "-c", SLOW, str(tmp_path / "raw"), str(folder), str(workers)]
        return processes.start(command)

    start(tmp_path / "whole", 1).communicate(timeout=60)
    rng, incomplete = np.random.default_rng(0), 0
    for kill in range(kills):
        process = start(tmp_path / "killed", kill % 2)
        process.stdout.readline()
        time.sleep(rng.uniform(0, 0.1) + 0.5 * (kill % 2))
        os.killpg(process.pid, signal.SIGKILL)
        process.communicate()
        if not (file := tmp_path / "killed" / STORE_FILE).exists():
            continue
        if file.read_bytes() == (tmp_path / "whole" / STORE_FILE).read_bytes():
            shutil.rmtree(file.parent)  # a fast machine has finished between the kills
            continue
        with pytest.raises((ValueError, OSError), match=r"not complete|cannot be read"):
            FrameStore(tmp_path / "killed", 16)
        incomplete += 1
    assert incomplete >= kills // 2
    start(tmp_path / "killed", 0).communicate(timeout=60)
    assert (tmp_path / "killed" / STORE_FILE).read_bytes() == (
        tmp_path / "whole" / STORE_FILE
    ).read_bytes()
