"""BBC Pose: twenty videos with a few frames."""

from pathlib import Path

import cv2
import numpy as np
import scipy.io

FIELDS = ("videoName", "type", "source", "train_frames", "train_joints", "test_frames")
WIDTH, HEIGHT = 400, 320
# Matlab's pixels, x then y: box 101 ... 221 by 41 ... 161
JOINTS = np.array([[161, 101, 221, 121, 201, 141, 181], [41, 161, 161, 121, 121, 81, 81]])


def bbc_pose(root, videos, frames=(30, 4, 100, 8, 9)):
    """Write frames, whose blue is the number modulo 100 and whose red grows to the right."""
    entries = np.zeros((1, 92), [(field, object) for field in FIELDS])
    for i in range(92):
        entries[0, i] = ("", "", "bbc", np.zeros((1, 0), np.uint16), np.zeros((0, 0)), [])
    for video in videos:
        (Path(root) / str(video)).mkdir(parents=True)
        # uint8, as savemat stores small numbers; joints move right by one pixel per frame
        moved = [JOINTS + np.array([[n % 20], [0]]) for n in frames]
        joints = np.stack(moved, axis=2).astype(np.uint8)
        entries["train_frames"][0, video - 1] = np.array([frames], np.uint8)
        entries["train_joints"][0, video - 1] = joints
        for n in frames:
            image = np.zeros((HEIGHT, WIDTH, 3), np.uint8)
            image[..., 0] = 2 * (n % 100)
            image[..., 2] = np.arange(WIDTH) // 2
            cv2.imwrite(f"{root}/{video}/{n}.jpg", image, [cv2.IMWRITE_JPEG_QUALITY, 100])
    (Path(root) / "code").mkdir(exist_ok=True)
    scipy.io.savemat(f"{root}/code/bbcpose.mat", {"bbcpose": entries})
    gt = np.stack([JOINTS, JOINTS + 2], axis=2).astype(np.uint8)
    results = np.array(
        [[(gt, np.array([[30, 4]], np.uint16), np.array([[max(videos), min(videos)]], np.uint8))]],
        [(field, object) for field in ("gt", "frames", "videos")],
    )
    scipy.io.savemat(f"{root}/code/results.mat", {"results": results})
    return str(root)


def write(root):
    """Write all videos."""
    root.mkdir(parents=True)
    bbc_pose(root, range(1, 21))
