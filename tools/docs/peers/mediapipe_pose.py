"""Run MediaPipe Pose on videos, as a peer for ``tools/benchmark.py commands --peer``.

Run it in an environment of its own, with ``pip install mediapipe==0.10.14``, whose wheel has the
model of the middle size:

    python mediapipe_pose.py VIDEO_OR_FOLDER

It follows one person, and detects only when it has lost them. It prints the number of frames with
a pose.
"""

import sys
from pathlib import Path

import cv2
from mediapipe.python.solutions.pose import Pose


def count_poses(file: Path) -> int:
    """Return in how many frames of a video a person is found."""
    video, count = cv2.VideoCapture(str(file)), 0
    with Pose(model_complexity=1, smooth_landmarks=False) as pose:
        while (frame := video.read()[1]) is not None:
            count += pose.process(cv2.cvtColor(frame, cv2.COLOR_BGR2RGB)).pose_landmarks is not None
    return count


if __name__ == "__main__":
    path = Path(sys.argv[1])
    print(sum(map(count_poses, sorted(path.iterdir()) if path.is_dir() else [path])))
