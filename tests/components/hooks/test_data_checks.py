"""Before its first step, a run frames its poses, and says what it leaves out or doubts."""

from pathlib import Path
from types import SimpleNamespace

import cv2
import numpy as np
import pytest

from components.bottlenecks.near_prior import NearPrior
from components.data.poses.reframing import FrameGeometry, find_windows
from components.hooks.summary import Summary
from registry import load_config
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets
from registry.data.record_framing import match_prior_to_frames
from registry.io.run_record import RunRecord
from registry.training.job_report import JobReport
from tests.support.prior_poses import NAMES, SIZE, make_poses, read_all, write_clip, write_poses
from zoo.cli import main

POSES = make_poses()
WIDE = (128, 64)
FRAMES = {"type": "datasets/frames", "root": "clips", "image_size": 64}
PAIRS = {"type": "datasets/flow_pairs", "frame_dataset": FRAMES, "gaps": (2,), "flow": "dis"}
CLIPS = {"type": "datasets/clips", "frame_dataset": FRAMES, "length": 4}
FIRST = {"type": "datasets/first_source", "frame_dataset": FRAMES}


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def poses_of(xy, size=SIZE, **options):
    return {"type": "datasets/poses", "source": write_poses(xy), "size": size, **options}


def check(train=FRAMES, cfg=None, **sections):
    """Return a stand-in for a job whose data have been checked, and what was said."""
    data = parse_section({"data": {"train": train, **sections}}, "data")
    lines = []
    job = SimpleNamespace(data=data, datasets=LazyDatasets(data))
    job.report = JobReport(RunRecord())
    job.module = SimpleNamespace(pipeline=NearPrior(num_landmarks=5))
    job.progress = SimpleNamespace(say=lines.append, log=lambda line: None)
    job.work_dir = Path("run")
    match_prior_to_frames(cfg or {}, job.datasets)
    Summary().check_data(job)
    return job, "\n".join(lines)


@pytest.mark.parametrize(
    ("options", "window"),
    [
        ({}, (0, 0, 128, 64)),
        ({"fit": "pad"}, (0, -32, 128, 128)),
        ({"fit": "crop"}, (32, 0, 64, 64)),
        ({"fit": "pad", "image_size": (48, 64)}, (0, -16, 128, 96)),
        ({"crop": (40, 4, 50, 56)}, (40, 4, 50, 56)),
    ],
)
def test_poses_are_framed_like_the_clips(options, window):
    write_clip("clips", size=WIDE, box=(50, 16, 24))
    xy = np.add(POSES, (32, 0))
    expected = 2 * (xy + 0.5 - window[:2]) / window[2:] - 1
    for values, size in ((xy, WIDE), (2 * xy + 0.5, (256, 128)), ((xy + 0.5) / WIDE, None)):
        job, said = check(PAIRS | {"frame_dataset": FRAMES | options}, prior=poses_of(values, size))
        np.testing.assert_allclose(read_all(job.datasets("prior")), expected, atol=1e-5)
        assert "warning" not in said


def test_poses_from_anywhere_come_into_crops_that_follow_the_subject():
    write_clip("walk", 40, (256, 128), (10, 40, 36), step=5)
    main(["prepare", "video", "walk", "--out", "clips", "--finder", "motion"])
    xy = POSES + np.linspace((0, 26), (180, 26), 20)[:, None]
    for size in ((256, 128), (300, 300)):  # of the same camera, and of another
        job, said = check(prior=poses_of(xy, size))
        poses = read_all(job.datasets("prior"))
        assert np.abs(poses.min(axis=1) + poses.max(axis=1)).max() < 0.1
        assert np.ptp(poses[..., 1], axis=1).mean() == pytest.approx(1.45, abs=0.2)
        assert "warning" not in said
    assert "keypointgan_photos" in check(prior=poses_of(xy, (256, 128), reframe=False))[1]
    assert not check(prior=poses_of(POSES))[1]  # these are cropped already
    assert "smaller than a typical pose" in check(prior=poses_of(2 * POSES, (256, 128)))[1]


def test_poses_stay_as_a_regressor_has_learned_them():
    write_clip("clips", size=WIDE)
    cfg = load_config("keypointgan_video")
    job, said = check(FRAMES | {"fit": "pad"}, cfg, prior=poses_of(POSES, WIDE))
    assert "keypointgan_video_regressor learns them" in said
    assert not job.datasets("prior").get_placement().is_reframed


def test_a_static_crop_is_also_that_of_poses_from_the_same_camera():
    crops = np.array([[0.5, 0, 0.5, 1]])
    frames = FrameGeometry(WIDE, crop_scale=1.25, windows=crops, follows=np.array([False]))
    windows = find_windows(np.add(POSES, (60, 0)), np.tile(WIDE, (20, 1)), frames)
    assert (windows == (64, 0, 64, 64)).all()


@pytest.mark.parametrize(
    ("xy", "size", "warning"),
    [
        (POSES, (32, 32), "outside the image"),
        (POSES, (192, 192), "top left corner"),
        (POSES + 128, (192, 192), "beside the subjects"),
        (np.add(POSES, (32, 0)), WIDE, "0.5 times as broad"),
        (63 - POSES, SIZE, "y_up=True"),
        (POSES[..., ::-1], SIZE, "x and y are exchanged"),
        (POSES + np.linspace(0, 128, 20)[:, None, None], (192, 192), "Train keypointgan_photos"),
        (np.vstack((POSES, 63 - POSES)), SIZE, "Train keypointgan_photos"),
    ],
)
def test_poses_that_do_not_suit_get_a_warning(xy, size, warning):
    write_clip("clips")
    assert warning in check(prior=poses_of(xy, size))[1]


def test_poses_that_dwarf_the_subject_get_a_warning():
    write_clip("clips", box=(28, 28, 6), step=1)
    assert "times as large" in check(prior=poses_of(POSES))[1]


@pytest.mark.parametrize("train", [PAIRS, CLIPS, CLIPS | {"frame_dataset": FIRST}])
def test_short_clips_are_named_and_not_counted(train):
    for name, length in (("long", 5), ("brief", 3), ("still", 1)):
        write_clip(f"clips/{name}", length)
    job, said = check(train)
    assert job.report.data_descriptions["train"] == "1 clip, 5 frames, 64 x 64"
    assert [line.split()[-1] for line in said.splitlines()] == ["brief", "still"]


def test_the_summary_counts_frames_subsets_and_mirror_images():
    write_clip("clips")
    job, said = check(train_size=3, prior=poses_of(POSES, skeleton="auto", mirror=True))
    assert not said
    assert job.report.data_descriptions == {
        "train": "1 clip, 4 frames, 64 x 64 (data.train_size uses 3 of 4)",
        "prior": f"20 poses and their mirror images, from {job.data.prior['source']}",
    }
    assert "4 frames" in check(FRAMES | {"pair": "random"})[0].report.data_descriptions["train"]


@pytest.mark.parametrize("train", [FRAMES, PAIRS])
def test_clips_of_different_shapes_get_a_warning_unless_they_are_padded(train):
    write_clip("clips/a")
    write_clip("clips/b", size=WIDE)
    job, said = check(train)
    assert "64 x 64 in 'a' and 128 x 64 in 'b'" in said
    assert job.report.data_descriptions["train"].endswith("stretched from several sizes to 64 x 64")
    assert not check(FRAMES | {"fit": "pad"})[1]


@pytest.mark.parametrize(
    ("name", "scene", "warning"), [("b_{}", 0, "several series"), ("a_1{}", 1, "its frame 10")]
)
def test_two_recordings_in_one_folder_get_a_warning_if_frames_are_paired(name, scene, warning):
    write_clip("clips", 10, box=(9, 9, 8), name="a_{}")
    write_clip("clips", 7, box=(9, 9, 8), name=name, scene=scene)
    assert warning in check()[1]
    assert warning in check(CLIPS)[1]
    assert not check(FRAMES | {"pair": "same"})[1]


def test_sparse_frames_are_no_cut_but_photographs_are_no_clip():
    for t in range(14):  # the scene is new in every other frame, and the light in between
        write_clip("clips", 1, box=(9, 9, 8), name=f"{t:02d}", scene=t // 2)
        file = f"clips/{t:02d}.png"
        cv2.imwrite(file, cv2.convertScaleAbs(cv2.imread(file), beta=50 * (t % 2)))
    assert not check()[1]
    for t in range(14):
        noise = np.random.default_rng(t).integers(0, 256, (16, 16), np.uint8)
        cv2.imwrite(f"clips/{t:02d}.png", cv2.resize(noise, (192, 192)))
    assert "unrelated photographs" in check(FRAMES | {"image_size": 192})[1]


@pytest.mark.parametrize(("shift", "side"), [(13, "right"), (-15, "left")])
def test_poses_that_still_overlap_the_subject_are_beside_it(shift, side):
    write_clip("clips", 5, box=(18, 16, 8), step=5)
    xy = POSES + np.repeat([[-8, 0], [0, 0], [8, 0]], (2, 16, 2), axis=0)[:, None]
    assert not check(prior=poses_of(xy))[1]
    assert f"to the {side} of" in check(prior=poses_of(np.add(xy, (shift, 0))))[1]


def test_an_animal_with_wrists_need_not_be_upright():
    write_clip("clips")
    prior = poses_of(POSES)
    write_poses(POSES[..., ::-1], names=(*NAMES[:-1], "tail"))
    assert not check(prior=prior)[1]


def test_a_damaged_frame_that_a_run_may_never_read_does_not_stop_the_checks():
    write_clip("clips/a")
    write_clip("clips/b")
    Path("clips/b/000.png").write_bytes(b"no image")
    assert "2 clips" in check(prior=poses_of(POSES))[0].report.data_descriptions["train"]
