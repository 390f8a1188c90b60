"""The detector of named_person, which goes on with clutter and with model-labelled real rooms.

After figures alone, it takes much of a real scene for people.
Expects data/mocap/hard_frames, from python tools/zoo/make_entry.py named-person-v2 RECORDINGS.
"""

_base_ = "person_detector.py"

data = dict(train=dict(annotations="data/mocap/hard_frames/instances.json"))
train = dict(
    init=dict(detector="person_detector"),
    iterations=1500,
    lr=0.006,
    lr_factors=((0, 0.02), (50, 1.0), (500, 1.0), (1500, 0.01)),
)
