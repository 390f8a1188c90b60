"""A project of DeepLabCut: three labelled frames of five, with its .h5 written by pandas."""

import shutil
from pathlib import Path

import cv2
import numpy as np

from components.data.media.video_writer import write_video

FILES = Path(__file__).parent / "files"


def scene(t, side=64):
    """Return a frame in which a dark square of 12 pixels walks over a light floor."""
    image = np.full((side, side, 3), 200, np.uint8)
    image[::8, :, :] = 180
    left = 2 + 2 * t % (side - 14)
    image[20:32, left : left + 12] = 40
    return image


def write(root):
    """Write labelled frames and a video."""
    folder = root / "labeled-data/walk"
    folder.mkdir(parents=True)
    for t in range(5):
        cv2.imwrite(str(folder / f"img{t:03d}.png"), scene(5 * t))
    shutil.copy(FILES / "CollectedData_ann.h5", folder)
    write_video(root / "videos/walk.mp4", (scene(t) for t in range(40)), 25)
