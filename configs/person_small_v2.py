"""The network on the pixels of named_person_v2, which goes on from person_small.

Expects data/mocap/v2_crops, from python tools/zoo/make_entry.py named-person-v2 RECORDINGS.
"""

_base_ = "person_small.py"

# A missing label is unknown, not hidden.
losses = dict(hidden=dict(probabilities=(0.0,) * 14))
data = dict(train=dict(root="data/mocap/v2_crops"))
train = dict(
    init=dict(encoder="person_small"),
    iterations=90,
    lr=0.002,
    lr_factors=((0, 0.02), (15, 1.0), (30, 1.0), (90, 0.01)),
    log_every=50,
)
