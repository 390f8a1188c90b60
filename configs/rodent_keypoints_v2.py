"""The keypoint network of named_rodent_v2, which goes on among the apparatus of labs.

Expects data/rodents_v2/crops, from python tools/zoo/make_entry.py named-rodent-v2 RECORDINGS.
"""

_base_ = "rodent_keypoints_generated.py"

data = dict(train=dict(root="data/rodents_v2/crops"))
train = dict(
    init=dict(encoder="rodent_keypoints_mixed"),
    iterations=14000,
    lr_factors=((0, 0.02), (50, 1.0), (4666, 1.0), (14000, 0.01)),
)
