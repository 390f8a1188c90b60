"""The head on DINOv2's features of named_person_v2, which goes on from person_head.

Expects data/mocap/v2_crops, from python tools/zoo/make_entry.py named-person-v2 RECORDINGS.
"""

_base_ = "person_head.py"

num_figures = 1  # so each stored crop is seen in one view

model = dict(num_views=num_figures)
# A missing label is unknown, not hidden.
losses = dict(hidden=dict(probabilities=(0.0,) * 14))
data = dict(train=dict(root="data/mocap/v2_crops"))
train = dict(
    init=dict(encoder="person_head"),
    iterations=1200,
    lr=0.0015,
    lr_factors=((0, 0.02), (50, 1.0), (400, 1.0), (1200, 0.01)),
)
