"""KTH: videos and 00sequences.txt, with its blanks, tabs and unsorted ranges."""

import cv2
import numpy as np


def write(root):
    """Write persons 1 and 17; the grey level of frame t is 4 t."""
    for action in ("boxing", "running"):
        (root / action).mkdir(parents=True)
        for person in ("01", "17"):
            path = root / action / f"person{person}_{action}_d1_uncomp.avi"
            video = cv2.VideoWriter(str(path), cv2.VideoWriter.fourcc(*"MJPG"), 25, (160, 120))
            for t in range(50):
                video.write(np.full((120, 160, 3), 4 * t, np.uint8))
            video.release()
    (root / "00sequences.txt").write_text(
        "person01_boxing_d1\t\tframes\t1-15, 16-40 \r\n"
        "person01_running_d1 \tframes\t26-50, 1-20\r\n\r\n"
        "person17_boxing_d1\t\tframes\t1-40, 41-50\r\n"
        "person17_running_d1\tframes\t5-45\r\n"
    )
