"""What `fit` has learned from a few labels holds in a recording that it has not seen."""

import cv2
import numpy as np
import pytest

import zoo
from components.data.media.video_writer import write_video
from zoo.cli import main

OPTIONS = {
    "image_size": 32,
    "width": 8,
    "levels": 2,
    "rotation": 180,
    "train.iterations": 120,
    "train.amp": False,
    "model.feature_encoder": None,
    "model.instance_detector": None,
}


def film(path, rng, length):
    """Write an animal with a bright head in random poses; return its head and tail (T, 2, 2)."""
    angles = rng.uniform(0, 2 * np.pi, length)
    ahead = 11 * np.column_stack((np.cos(angles), np.sin(angles)))
    poses = np.rint(rng.uniform(22, 42, (length, 1, 2)) + np.stack((ahead, -ahead), axis=1))
    frames = np.full((length, 64, 64, 3), 130, np.uint8)
    for frame, (head, tail) in zip(frames, poses.astype(int).tolist()):
        cv2.line(frame, head, tail, (20, 20, 20), 5)
        cv2.circle(frame, head, 4, (250, 250, 250), -1)
    write_video(path, frames, 25)
    return poses


@pytest.mark.exhaustive
@pytest.mark.usefixtures("short_summaries")
def test_the_error_in_unseen_frames_is_far_below_that_of_the_mean_pose(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    rng = np.random.default_rng(0)
    labelled, unseen = film("seen.mp4", rng, 12), film("unseen.mp4", rng, 20)
    rows = [",".join(map(str, (t, *pose.ravel()))) for t, pose in enumerate(labelled)]
    (tmp_path / "labels.csv").write_text("\n".join(["frame,head_x,head_y,tail_x,tail_y", *rows]))
    words = ["seen.mp4", "--out", "set", "--size", "32", "--workers", "0"]
    assert main(["prepare", "video", *words, "--set", "autocrop=false"]) == 0

    zoo.fit("set", "model", labels="labels.csv", options=OPTIONS)

    error = np.linalg.norm(zoo.predict("model", "unseen.mp4").xy[:, 0] - unseen, axis=-1).mean()
    mean_pose_error = np.linalg.norm(labelled.mean(axis=0) - unseen, axis=-1).mean()
    assert error < mean_pose_error / 4
