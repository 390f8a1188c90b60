"""The detector of named_person_v2, which goes on from person_detector_hard.

Expects data/mocap/v2_frames, from python tools/zoo/make_entry.py named-person-v2 RECORDINGS.
"""

_base_ = "person_detector.py"

data = dict(
    train=dict(annotations="data/mocap/v2_frames/instances.json"),
    transforms=[
        dict(
            type="transforms/lighting",
            gain=0.35,
            offset=0.1,
            saturation=(0.0, 1.3),
            color=0.07,
            shadow=0.15,
            blur=0.3,
            noise=0.02,
        )
    ],
)
train = dict(
    init=dict(detector="person_detector_hard"),
    iterations=1200,
    lr=0.005,
    lr_factors=((0, 0.02), (50, 1.0), (400, 1.0), (1200, 0.01)),
    amp=False,
)
