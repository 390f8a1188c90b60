"""The detector of named_rodent_v2, which goes on among the apparatus of labs.

Expects data/rodents_v2/frames, from python tools/zoo/make_entry.py named-rodent-v2 RECORDINGS.
"""

_base_ = "rodent_detector_generated.py"

data = dict(train=dict(annotations="data/rodents_v2/frames/instances.json"))
train = dict(
    init=dict(detector="rodent_detector_mixed"),
    iterations=7000,
    lr_factors=((0, 0.02), (50, 1.0), (2333, 1.0), (7000, 0.01)),
)
