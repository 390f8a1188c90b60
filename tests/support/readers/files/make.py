"""Make the files beside it: `pip install pandas tables sleap-io`, then `python make.py`.

They were written by pandas 3.1.2 with tables 3.11.1, as DeepLabCut does, and by sleap-io 0.9.5.
"""

from pathlib import Path

import numpy as np
import pandas as pd
import sleap_io as sio

HERE = Path(__file__).parent
COORDS = ("x", "y")


def columns(scorer, coords):
    """Return the three header rows of DeepLabCut's tables."""
    return pd.MultiIndex.from_product(
        [[scorer], ["nose", "tail"], coords], names=["scorer", "bodyparts", "coords"]
    )


def instance(kind, points, **more):
    """Return an instance of the points of one animal."""
    if kind is sio.PredictedInstance:
        more |= {"score": 0.9, "point_scores": np.ones(3)}
    return kind.from_numpy(np.array(points, float), skeleton=SKELETON, **more)


files = [("labeled-data", "walk", f"img{k:03d}.png") for k in (0, 2, 4)]
labels = pd.DataFrame(
    [[10.5, 20, 30, 40], [11.5, 21, np.nan, np.nan], [12.5, 22, 32, 42]],
    index=pd.MultiIndex.from_tuples(files),
    columns=columns("ann", COORDS),
)
labels.to_hdf(HERE / "CollectedData_ann.h5", key="df_with_missing", mode="w")
labels.index = ["/".join(file) for file in files]  # as older versions did
labels.to_hdf(HERE / "labels_table.h5", key="df_with_missing", mode="w", format="table")
predictions = pd.DataFrame(
    [[10.5, 20, 0.9, 30, 40, 0.8], [11.5, 21, 0.7, 31, 41, 0]],
    columns=columns("net", (*COORDS, "likelihood")),
)
predictions.to_hdf(HERE / "predictions.h5", key="df_with_missing", mode="w", format="table")

SKELETON = sio.Skeleton(
    nodes=["head", "thorax", "abdomen"],
    edges=[("head", "thorax"), ("thorax", "abdomen")],
    symmetries=[("head", "abdomen")],
)
video = sio.Video(filename="flies.mp4", open_backend=False)
female, male = sio.Track("female"), sio.Track("male")
frames = []
for t in (0, 1, 3):
    found = [
        instance(sio.PredictedInstance, [[10 + t, 20], [15 + t, 25], [20 + t, 30]], track=female)
    ]
    if t != 1:
        points = [[50 + t, 60], [55 + t, 65], [np.nan, np.nan]]
        found.append(instance(sio.PredictedInstance, points, track=male))
    if t == 3:  # a person corrected it
        points = [[11 + t, 21], [16 + t, 26], [21 + t, 31]]
        found.append(instance(sio.Instance, points, track=female, from_predicted=found[0]))
    frames.append(sio.LabeledFrame(video=video, frame_idx=t, instances=found))
project = sio.Labels(frames)
project.save(str(HERE / "flies.slp"))
sio.save_analysis_h5(project, str(HERE / "flies.analysis.h5"))
