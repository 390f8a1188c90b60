"""Readers of data sets as they are distributed: exact values from the official layout."""

import re
import shutil

import cv2
import numpy as np
import pytest

from components.data.formats.detect_format import read_labels
from components.data.store.reader import FrameStore
from components.data.store.validate import validate_store
from components.data.store.writer import prepare
from components.readers import h36m as h36m_reader
from components.readers.bair import BAIR
from components.readers.cat_head import CatHead
from components.readers.h36m import H36M, JOINT_NAMES
from components.readers.ibug_300w import IBug300W
from components.readers.kth import KTH
from components.readers.mpi_3dhp import MPI3DHP
from components.readers.penn_action import PennAction
from components.readers.sleap import SLEAP
from components.readers.vox import Vox
from registry.roles import READERS
from tests.support.paths import ROOT
from tests.support.readers import bair, cat_head, h36m, ibug_300w
from zoo.tracking.parts.readers.deeplabcut import DeepLabCut

FILES = ROOT / "tests/support/readers/files"


def clips_of(reader):
    return {clip.name: clip for clip in reader.clips()}


def pixels(clip):
    """The middle pixel of each frame."""
    return [image[len(image) // 2, image.shape[1] // 2].tolist() for image in clip.images()]


def test_kth_has_a_clip_per_range(release):
    clips = clips_of(KTH(raw=str(release("kth"))))
    assert {name: (clip.split, len(clip.frames)) for name, clip in clips.items()} == {
        "person01/boxing_d1/1": ("train", 15),
        "person01/boxing_d1/2": ("train", 25),
        "person01/running_d1/1": ("train", 25),
        "person01/running_d1/2": ("train", 20),
        "person17/boxing_d1/1": ("test", 40),
        "person17/boxing_d1/2": ("test", 10),
        "person17/running_d1/1": ("test", 41),
    }
    # frames 16 to 40 counted from 1; frame t from 0 is 4 t bright
    clip = clips["person01/boxing_d1/2"]
    assert (clip.frames[0], clip.frames[-1], clip.identity) == ("000015", "000039", "person01")
    assert np.allclose(np.array(pixels(clip))[:, 0], 4 * np.arange(15, 40), atol=3)
    other = KTH(raw=str(release("kth")), test_persons="21-25")
    assert {clip.split for clip in other.clips()} == {"train"}


@pytest.mark.parametrize("config", ["svg_kth", "drnet_kth"])
def test_the_command_in_a_config_prepares_the_test_persons_of_its_paper(release, config):
    text = (ROOT / f"configs/{config}.py").read_text("utf-8")
    [persons] = re.findall(r"prepare kth --raw FOLDER --set test_persons=(\S+)", text)
    assert list(KTH(raw=str(release("kth")), test_persons=persons).test) == [21, 22, 23, 24, 25]


def test_h36m_halves_strides_boxes_and_names(release):
    clips = clips_of(H36M(raw=str(release("h36m")), test_stride=3))
    assert len(clips) == 45  # 15 training videos in two parts, 15 test videos
    assert "S9/takingphoto_0.54138969" in clips  # there it is called Photo
    train = clips["S1/discussion_1.54138969"]
    prior = clips["S1/discussion_1.54138969/prior"]
    test = clips["S9/discussion_1.54138969"]
    assert (train.split, prior.split, test.split) == ("train", "prior", "test")
    assert list(train.frames) == [f"{t:06d}" for t in range(4)]
    assert list(prior.frames) == [f"{t:06d}" for t in range(4, 8)]
    assert list(test.frames) == ["000000", "000003", "000006"]
    assert prior.images is None
    assert np.allclose(np.array(pixels(test))[:, 0], [20, 80, 140], atol=4)
    np.testing.assert_allclose(prior.xy[1, JOINT_NAMES.index("head")], h36m.joints(5)[15])
    # of 60 x 80 pixels at (20 + t, 10): squares of 80
    np.testing.assert_array_equal(train.boxes[3], [13, 10, 80, 80])
    lost = clips["S1/eating_0.54138969"]  # without a file of boxes: around the joints
    low, high = lost.xy[0].min(0), lost.xy[0].max(0)
    np.testing.assert_allclose(lost.boxes[0, :2] + lost.boxes[0, 2:] / 2, (low + high) / 2)
    assert lost.boxes[0, 2] == pytest.approx(1.25 * (high - low).max())


def test_h36m_reads_only_the_masks_of_frames_that_it_stores(release, tmp_path, monkeypatch):
    read, original = [], h36m_reader.cv2.boundingRect
    monkeypatch.setattr(h36m_reader.cv2, "boundingRect", lambda m: read.append(1) or original(m))
    reader = H36M(raw=str(release("h36m")), stride=4, test_stride=8)
    for _ in range(2):  # the second call finds every clip finished
        prepare(reader, tmp_path, origin={"reader": "h36m"}, image_size=16)
        assert len(read) == 3 * 14  # one frame of each clip that has a file of masks
    assert "train has 15 of the 600 clips of the release." in validate_store(tmp_path).remarks


def test_3dhp_poses_and_test_frames(release):
    clips = clips_of(MPI3DHP(raw=str(release("mpi_3dhp"))))
    assert list(clips) == [f"S1/Seq1/camera{c}" for c in (0, 1, 2, 4, 5, 6, 7, 8)] + ["TS1"]
    poses = clips["S1/Seq1/camera4"]
    assert (poses.split, poses.images, list(poses.frames)) == (
        "prior",
        None,
        ["000000", "000010", "000020"],
    )
    np.testing.assert_array_equal(poses.xy[2, 5], [425, 50])
    test = clips["TS1"]
    assert test.frames == ["img_000001", "img_000003", "img_000004"]  # one is not valid
    assert np.allclose(np.array(pixels(test))[:, 0], [0, 60, 90], atol=2)
    assert np.isfinite(test.xy[0]).all(axis=1).sum() == 17
    names = MPI3DHP.keypoint_names
    np.testing.assert_array_equal(test.xy[0, names.index("head_top")], [50, 20])
    np.testing.assert_array_equal(test.xy[0, names.index("pelvis")], [50 + 70, 20 + 14 * 8])
    assert (names[9], names[18], names[27]) == ("left_shoulder", "left_hip", "right_toe")


def test_penn_action_halves_each_action(release):
    clips = clips_of(PennAction(raw=str(release("penn_action"))))
    assert [clip.split for clip in clips.values()] == ["train", "prior", "train", "test"]
    clip = clips["squat/0002"]
    np.testing.assert_array_equal(clip.xy[1, 2], [20 + 1 + 6, 10 + 8])
    # the box from (10, 5) to (80, 65): a square of 70 around its middle
    np.testing.assert_array_equal(clip.boxes[0], [10, 0, 70, 70])
    with pytest.raises(FileNotFoundError, match=r"no labels/0001\.mat"):
        PennAction(raw=str(release("kth")))


def test_300w_splits_and_points(release):
    clips = clips_of(IBug300W(raw=str(release("ibug_300w")), scale=2.0))
    splits = {name: clip.split for name, clip in clips.items()}
    assert splits["helen/trainset"] == splits["afw"] == "train"
    assert splits["lfpw/testset"] == "common"
    assert (splits["ibug"], splits["300W/01_Indoor"]) == ("challenging", "private")
    clip = clips["ibug"]
    assert clip.frames == ["image_0 _1", "image_1 _1"]
    assert np.allclose(np.array(pixels(clip))[:, 0], [100, 150], atol=1)  # a .jpg and a .png
    np.testing.assert_allclose(clip.xy[1], ibug_300w.points(1), atol=1e-5)
    np.testing.assert_allclose(clip.boxes[0], [20, 0, 160, 160], atol=0.2)  # twice 80 pixels


def test_300w_squares_are_shifted_and_scaled_by_at_most_the_jitter(release):
    raw = str(release("ibug_300w"))
    exact, moved, again = (
        clips_of(IBug300W(raw=raw, scale=2.0, jitter=jitter))["ibug"] for jitter in (0, 0.1, 0.1)
    )
    a, b = exact.boxes, moved.boxes
    shift = np.abs(b[:, :2] + b[:, 2:] / 2 - a[:, :2] - a[:, 2:] / 2) / (a[:, 2:] / 2)
    growth = np.abs(b[:, 2:] / a[:, 2:] - 1)
    assert 0.05 < shift.max() <= 0.1
    assert 0.05 < growth.max() <= 0.1
    np.testing.assert_array_equal(moved.xy, exact.xy)
    np.testing.assert_array_equal(moved.boxes, again.boxes)
    with pytest.raises(ValueError, match="jitter must be"):
        IBug300W(raw=raw, jitter=10)


def test_cat_head_lists_halves_and_a_broken_file(release, tmp_path):
    clips = clips_of(CatHead(raw=str(release("cat_head"))))
    assert {name: len(clip.frames) for name, clip in clips.items()} == {
        "train": 5,
        "prior": 4,
        "test": 3,
    }
    assert list(clips["prior"].frames)[:2] == ["00000001_001", "00000003_003"]
    assert np.isnan(clips["prior"].xy[0]).all()  # its file is one of the broken ones
    np.testing.assert_array_equal(
        clips["prior"].xy[1], (cat_head.POINTS + np.array([3, 0]))[[0, 1, 2, 3, 5, 6, 8]]
    )
    done = prepare(CatHead(raw=str(release("cat_head"))), tmp_path / "cats", origin={})
    assert done.skipped == [("prior/00000001_001", "its box (0, 0, 0, 0) is empty")]


def test_bair_records_pictures_and_videos(release, tmp_path):
    clips = clips_of(BAIR(raw=str(release("bair"))))
    assert list(clips) == [f"{s}/traj_0_to_255/{k}" for s in ("train", "test") for k in (1, 2)]
    frames = list(clips["train/traj_0_to_255/2"].images())
    assert len(frames) == 30
    np.testing.assert_array_equal(frames[7], bair.picture(1, 7))
    # what SVG's convert_bair.py writes of it
    for t in range(30):
        path = tmp_path / f"train/traj_0_to_255/2/{t}.png"
        path.parent.mkdir(parents=True, exist_ok=True)
        cv2.imwrite(str(path), bair.picture(1, t)[..., ::-1])
    [clip] = BAIR(raw=str(tmp_path)).clips()
    assert clip.name == "train/traj_0_to_255/2"
    np.testing.assert_array_equal(list(clip.images())[29], frames[29])


def test_files_beside_the_folders_of_frames_are_no_clips(tmp_path):
    def write(*names):
        for file in (tmp_path / name for name in names):
            file.parent.mkdir(parents=True, exist_ok=True)
            cv2.imwrite(str(file), bair.picture(0, 0))

    write(*(f"bair/{split}/video/{t}.png" for split in ("train", "test") for t in range(3)))
    write("bair/train/video/.thumbnails/0.png")
    clips = BAIR(raw=str(tmp_path / "bair")).clips()
    assert [(clip.split, len(pixels(clip))) for clip in clips] == [("train", 3), ("test", 3)]
    write(*(f"vox/unzippedIntervalFaces/data/Ann/1.6/abc/{name}.jpg" for name in ("1/01", "cover")))
    assert list(clips_of(Vox(raw=str(tmp_path / "vox")))) == ["Ann/abc/1"]


def test_damaged_records_are_said(release, tmp_path):
    root = tmp_path / "bair"
    shutil.copytree(release("bair"), root)
    file = root / "softmotion30_44k/train/traj_0_to_255.tfrecords"
    data = bytearray(file.read_bytes())
    data[20] ^= 0xFF  # inside the first record
    file.write_bytes(data)
    first, second = (clip for clip in BAIR(raw=str(root)).clips() if clip.split == "train")
    [error] = first.images()
    assert "damaged record at byte 12" in str(error)
    assert len(list(second.images())) == 30
    file.write_bytes(data[:-9])
    with pytest.raises(OSError, match="is cut short"):
        list(BAIR(raw=str(root)).clips())


def test_videos_of_each_kind_and_a_random_fifth(release, tmp_path):
    taichi = READERS.get("readers/taichi")
    clips = clips_of(taichi(raw=str(release("taichi"))))
    assert [(clip.split, clip.identity) for clip in clips.values()] == [
        ("train", "id1"),
        ("train", "id1"),
        ("train", "id10"),
        ("test", "id2"),
    ]
    brightness = [next(iter(clip.images()))[0, 0, 0] for clip in clips.values()]
    assert np.allclose(np.array(brightness, int), [60, 120, 180, 220], atol=6)
    assert [len(list(clip.images())) for clip in clips.values()] == [34] * 4
    for number in range(10):
        (tmp_path / f"id{number}#a").mkdir()
        (tmp_path / f"id{number}#b").mkdir()
    clips = list(taichi(raw=str(tmp_path)).clips())
    tested = {clip.identity for clip in clips if clip.split == "test"}
    assert len(tested) == 2
    assert not tested & {clip.identity for clip in clips if clip.split == "train"}


def test_vox_frames_of_the_first_release(tmp_path):
    for person in ("Ann_A", "Bob_B"):
        folder = tmp_path / f"unzippedIntervalFaces/data/{person}/1.6/x1/2"
        folder.mkdir(parents=True)
        for t in range(2):
            cv2.imwrite(str(folder / f"{t}.jpg"), np.full((8, 8, 3), 90 * t, np.uint8))
    (tmp_path / "test_vox1.txt").write_text("Bob_B\n")
    clips = clips_of(READERS.get("readers/vox")(raw=str(tmp_path)))
    assert {name: clip.split for name, clip in clips.items()} == {
        "Ann_A/x1/2": "train",
        "Bob_B/x1/2": "test",
    }
    assert len(pixels(clips["Ann_A/x1/2"])) == 2


def test_voxceleb2_takes_a_frame_per_second(release):
    clips = clips_of(READERS.get("readers/voxceleb2")(raw=str(release("voxceleb2"))))
    assert next(iter(clips)) == "id00012/21U/00001"
    assert [clip.identity for clip in clips.values()] == ["id00012"] * 2 + ["id00015", "id00017"]
    found = [image[0, -1, 0] for image in clips["id00012/21U/00001"].images()]
    assert np.allclose(np.array(found, int), [0, 100, 200], atol=6)  # frames 0, 25 and 50


@pytest.mark.slow
def test_deeplabcut_project(release):
    reader = DeepLabCut(raw=str(release("deeplabcut")))
    clips = clips_of(reader)
    assert list(clips) == ["labelled/walk", "walk"]
    assert (clips["labelled/walk"].split, clips["walk"].split) == ("labelled", "train")
    labels = clips["labelled/walk"]
    assert reader.keypoint_names == ("nose", "tail")
    np.testing.assert_array_equal(labels.xy[2], [[11.5, 21], [np.nan] * 2])
    np.testing.assert_array_equal(labels.visible, [[2, 2], [0, 0], [2, 0], [0, 0], [2, 2]])


@pytest.mark.slow
def test_sleap_tracks_follow_their_points(release):
    clips = clips_of(SLEAP(raw=str(release("sleap") / "flies.slp"), predictions=True))
    assert {name: clip.frames for name, clip in clips.items()} == {
        "flies/female": ["000000", "000001", "000003"],
        "flies/male": ["000000", "000003"],
    }
    female = clips["flies/female"]
    np.testing.assert_array_equal(female.xy[2], [[14, 21], [19, 26], [24, 31]])  # as corrected
    assert len(set(female.boxes[:, 2])) == 1
    assert SLEAP.about.title
    assert clips["flies/male"].xy.shape == (2, 3, 2)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("file", "names", "rows"),
    [
        ("CollectedData_ann.h5", ("nose", "tail"), {"labeled-data/walk/img004.png": [12.5, 22]}),
        ("labels_table.h5", ("nose", "tail"), {"labeled-data/walk/img004.png": [12.5, 22]}),
        ("predictions.h5", ("nose", "tail"), {"000001": [11.5, 21]}),
        ("flies.analysis.h5", ("head", "thorax", "abdomen"), {"000003": [53, 60]}),
    ],
)
def test_files_of_other_programs(file, names, rows):
    found = read_labels(FILES / file)
    assert found.names == names
    for name, first in rows.items():
        assert first in found.xy[np.array(found.files) == name, 0].tolist()


def test_a_pickle_that_would_run_code_is_refused(tmp_path):
    import h5py

    path = tmp_path / "evil.h5"
    shutil.copy(FILES / "predictions.h5", path)
    with h5py.File(path, "r+") as file:
        file["df_with_missing"].attrs["non_index_axes"] = np.bytes_(b"cos\nsystem\n(S'true'\ntR.")
    with pytest.raises(ValueError, match=r"columns of .* cannot be read \(it contains os\.system"):
        read_labels(path)


@pytest.mark.parametrize("name", ["coco", "imglab"])
def test_objects_are_cut_out_of_photographs(name, release, tmp_path):
    file = {"coco": "person_keypoints.json", "imglab": "faces.xml"}[name]
    reader = READERS.get("readers/coco")(raw=str(release(name) / file))
    done = prepare(reader, tmp_path / name, origin={}, image_size=32)
    assert (done.frames, done.skipped) == ({"coco": 13, "imglab": 2}[name], [])
    found = FrameStore(tmp_path / name, 32)
    xy, there = found.points(0, 0)
    assert np.abs(xy[there]).max() < 0.7  # 1 / 1.5 of the square
    assert found.image(0, 0).shape == (32, 32, 3)


def test_every_reader_says_what_it_needs():
    for name in READERS.names():
        about = READERS.get(name).about
        assert about.title
        assert about.origin
        assert about.licence
        assert about.layout


def test_an_empty_folder_is_answered_with_the_origin(tmp_path):
    for name in READERS.built_in():  # the docs' example of a plugin may be known, too
        if name == "readers/coco":  # a file, not a folder
            continue
        with pytest.raises(FileNotFoundError) as caught:
            list(READERS.get(name)(raw=str(tmp_path)).clips())
        assert str(tmp_path) in str(caught.value), name
