"""Several instances per frame: each reaches the set, and leads back to its original frame."""

import shutil
from pathlib import Path

import cv2
import numpy as np
import pytest

from components.data.media.video_writer import write_video
from components.data.store.reader import FrameStore
from components.data.store.writer import prepare
from registry.roles import READERS
from tests.support.cases import sweep
from tests.support.tiny import groups

FORMATS = ["wide", "long", "deeplabcut", "coco", "imglab", "yolo", "sleap"]
CAGE = "labeled-data/cage"


@pytest.fixture
def root(tmp_path):
    groups.write_frames(tmp_path / CAGE)
    return tmp_path


def prepared(out, reader, raw, **options):
    built = READERS.build({"type": f"readers/{reader}", "raw": str(raw), **options})
    result = prepare(built, out, origin={"reader": reader, "options": options}, image_size=32)
    assert not result.skipped
    return FrameStore(out, 32)


def frames_of(store):
    return [(clip, t) for clip, length in enumerate(store.lengths) for t in range(length)]


def assert_has_all_instances(store):
    found = []
    for frame in frames_of(store):
        corner, size = np.reshape(store.window(*frame), (2, 2))
        for xy in store.instances(*frame):
            pixels = corner + (xy.astype(float) + 1) / 2 * size - 0.5
            found.append((store.source_image(*frame).name, groups.cells(pixels.round(2))))
    assert store.keypoint_names == groups.NAMES
    assert sorted(found) == sorted((Path(f).name, groups.cells(xy)) for f, _, xy in groups.ROWS)


def write_labels(root, layout):
    """Return the label file and the folder of its images."""
    file = getattr(groups, f"write_{layout}")(root)
    return str(file), root / ("images/cage" if layout == "yolo" else CAGE)


@pytest.mark.parametrize("layout", sweep(FORMATS, slow=["long", "coco"]))
def test_a_recording_keeps_every_instance(root, layout):
    file, folder = write_labels(root, layout)
    cropped = prepared(root / "crops", "video", folder, annotations=file)
    assert_has_all_instances(cropped)
    assert not cropped.has_whole_frames
    assert not cropped.repeated_clips()
    whole = prepared(root / "whole", "video", folder, annotations=file, autocrop=False)
    assert_has_all_instances(whole)
    assert whole.repeated_clips() == {1: 0, 2: 0}
    relabelled = FrameStore(whole.root, annotations=file)
    assert_has_all_instances(relabelled)
    assert [len(relabelled.instances(0, t)) for t in (0, 2, 5, 9)] == [0, 3, 2, 1]
    assert relabelled.instances(0, 0).shape == (0, 2, 2)
    assert relabelled.points(0, 9)[1].all()
    with pytest.raises(ValueError, match=r"3 individuals in 'cage/img02\.png'"):
        relabelled.points(0, 2)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["coco", "imglab", "yolo", "sleap"])
def test_a_reader_of_crops_keeps_every_instance(root, kind):
    reader = "coco" if kind == "imglab" else kind
    assert_has_all_instances(prepared(root / "set", reader, write_labels(root, kind)[0]))


@pytest.mark.parametrize("autocrop", [True, False])
def test_a_project_of_deeplabcut_keeps_every_instance(root, autocrop):
    file = groups.write_deeplabcut(root)
    store = prepared(root / "set", "deeplabcut", root, autocrop=autocrop)
    assert_has_all_instances(store)
    if not autocrop:
        assert_has_all_instances(FrameStore(store.root, annotations=str(file)))


def test_an_image_is_not_mistaken_for_its_namesake(root, monkeypatch):
    groups.write_coco(root)
    (root / "earlier").mkdir()
    shutil.copy(root / CAGE / "img09.png", root / "earlier/img02.png")
    monkeypatch.chdir(root)
    store = prepared(Path("data/set"), "coco", "coco.json")
    assert store.frame_name(0, 0) == "000000_img02"
    assert store.source_image(0, 0) == root / CAGE / "img02.png"
    np.testing.assert_array_equal(store.source_frame(0, 0), groups.frame(2))
    (root / CAGE / "img02.png").unlink()
    assert store.source_image(0, 0) is None
    assert store.source_frame(0, 0) is None


@pytest.mark.slow
def test_a_video_gives_back_its_frames_and_takes_labels_by_frame_number(tmp_path):
    video = tmp_path / "cage.mp4"
    write_video(video, map(groups.frame, range(groups.NUM_FRAMES)), 25)
    rows = [f"5,{n},{groups.cells(xy)}" for n, xy in enumerate(groups.poses(5))]
    file = groups.write(tmp_path / "a.csv", "frame,individual,a_x,a_y,b_x,b_y", *rows)
    store = prepared(tmp_path / "set", "video", video, annotations=str(file), autocrop=False)
    assert len(FrameStore(store.root, annotations=str(file)).instances(0, 5)) == 3
    capture = cv2.VideoCapture(str(video))
    for t in range(groups.NUM_FRAMES):
        np.testing.assert_array_equal(store.source_frame(0, t), capture.read()[1][..., ::-1])
    capture.release()
    assert store.source_image(0, 5) is None
    write_video(video, [groups.frame(0)] * groups.NUM_FRAMES, 25)
    assert store.source_frame(0, 5) is None
