"""The detector of named_rodent, which goes on with model-labelled real mice.

Expects data/rodents/frames, from python tools/zoo/make_entry.py named-rodent-v2 RECORDINGS.
"""

_base_ = "rodent_detector_generated.py"

data = dict(train=dict(annotations="data/rodents/frames/instances.json"))
train = dict(
    init=dict(detector="rodent_detector_generated"),
    iterations=9000,
    lr_factors=((0, 0.02), (50, 1.0), (3000, 1.0), (9000, 0.01)),
)
