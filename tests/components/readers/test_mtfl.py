"""MTFL: its lists as distributed, the two parts of AFLW, and photographs as separate samples."""

import shutil

import cv2
import numpy as np
import pytest

from components.data.store.writer import prepare
from components.datasets.frames import Frames
from components.ops.stats.aggregate import split_frame_number
from components.ops.stats.ridge import cross_validation_groups
from components.readers.mtfl import MTFL
from registry.build import build
from tests.support.readers import mtfl

ROW = "AFLW/a.jpg 1 2 3 4 5 6 7 8 9 10 1 1 2 3"


@pytest.fixture(scope="module")
def faces(release, tmp_path_factory):
    """The samples of both parts of AFLW, and what the preparation left out."""
    out = tmp_path_factory.mktemp("mtfl")
    reader = build({"type": "readers/mtfl", "raw": str(release("mtfl"))}, "mtfl", "readers")
    done = prepare(reader, out, origin={})
    frames = Frames(root=str(out), image_size=150, split=("aflw_fit", "aflw_test"), pair="same")
    return [frames.sample(i, np.random.default_rng(0)) for i in range(len(frames))], done.skipped


def test_splits_follow_the_rows(release):
    clips = list(MTFL(raw=str(release("mtfl"))).clips())
    assert [clip.split for clip in clips] == ["aflw_fit"] * 1995 + ["aflw_test"] * 2 + ["train"] * 2
    assert [clip.name for clip in clips[-4:]] == [
        "AFLW/0002-image01995",
        "AFLW/0001-image01996",
        "lfw_5590/Ann_A_0001",
        "net_7876/12_0_0",
    ]
    np.testing.assert_array_equal(clips[-1].xy, [mtfl.XY + 1])
    assert [image.shape for image in clips[-1].images()] == [(250, 250, 3)]


@pytest.mark.slow
def test_stored_faces_are_the_files_with_points_on_their_pixels(faces, release):
    samples, skipped = faces
    assert len(skipped) == mtfl.NUM_ROWS - len(mtfl.ROWS_WITH_IMAGE)
    for row, sample in zip(mtfl.ROWS_WITH_IMAGE, samples, strict=True):
        original = cv2.imread(str(release("mtfl") / f"{mtfl.aflw_name(row)}.jpg"))
        np.testing.assert_array_equal(sample["target"], original[..., ::-1])
        y, x = np.nonzero(sample["target"].mean(axis=2) > 180)  # the five dots, from the top
        centres = (2 * np.stack([x, y], axis=1) + 1) / 150 - 1
        np.testing.assert_allclose(sample["keypoints"], centres, atol=1e-6)


@pytest.mark.slow
def test_photographs_are_held_out_singly_and_are_no_sequence(faces):
    names = [sample["name"] for sample in faces[0]]
    assert cross_validation_groups(names).tolist() == list(range(8))
    assert len({split_frame_number(name)[0] for name in names}) == 8


def test_what_the_folder_lacks_is_said(release, tmp_path):
    shutil.copy(release("mtfl") / "testing.txt", tmp_path)
    reader = MTFL(raw=str(tmp_path))
    assert {clip.split for clip in reader.clips()} == {"aflw_fit", "aflw_test"}
    short, no_training = reader.notes
    assert "has 1997 faces, not the 2995" in short
    assert "training.txt', so the set has no split 'train'" in no_training


def test_a_photograph_listed_twice_gives_two_clips(tmp_path):
    (tmp_path / "testing.txt").write_text(f"{ROW}\n{ROW}\n")
    assert [clip.name for clip in MTFL(raw=str(tmp_path)).clips()] == ["AFLW/a", "AFLW/a (2)"]


@pytest.mark.parametrize("row", [ROW[:-2], ROW.replace(" 7 ", " seven "), "AFLW/b.jpg"])
def test_a_damaged_row_is_named(row, tmp_path):
    (tmp_path / "testing.txt").write_text(f"{ROW}\n\n{row}\n")
    with pytest.raises(ValueError, match=r"testing\.txt', line 3: expected a file, x1 to x5"):
        MTFL(raw=str(tmp_path))
