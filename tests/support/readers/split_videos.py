"""The layout of FOMM and Monkey-Net: a video is a file, a folder of frames or a film strip."""

import cv2
import numpy as np

from components.data.media.video_writer import write_gif, write_video


def frames(grey, length=34, side=64):
    """Return frames whose left half is as bright as their video, the right half as their number."""
    for t in range(length):
        image = np.full((side, side, 3), grey, np.uint8)
        image[:, side // 2 :] = 240 // length * t
        yield image


def write(root):
    """Write three videos for training, of two identities, and one for testing."""
    (root / "test").mkdir(parents=True)
    write_video(root / "train/id1#a#0#34.mp4", frames(60), 25)
    write_gif(root / "train/id1#b#0#34.gif", frames(120), 25)
    strip = np.hstack(list(frames(180)))
    cv2.imwrite(str(root / "train/id10#a#0#34.png"), strip[..., ::-1])
    folder = root / "test/id2#a#0#34.mp4"
    folder.mkdir()
    for t, image in enumerate(frames(220)):
        cv2.imwrite(str(folder / f"{t}.png"), image[..., ::-1])
