"""The keypoint network of named_rodent, which goes on with model-labelled real mice.

Expects data/rodents/crops, from python tools/zoo/make_entry.py named-rodent-v2 RECORDINGS.
"""

_base_ = "rodent_keypoints_generated.py"

data = dict(train=dict(root="data/rodents/crops"))
train = dict(
    init=dict(encoder="rodent_keypoints_generated"),
    iterations=11000,
    lr_factors=((0, 0.02), (50, 1.0), (3666, 1.0), (11000, 0.01)),
)
