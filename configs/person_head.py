"""The head on DINOv2's features of named_person, learned from drawn figures.

No paper: the model of mocap_figures, on stored crops as a detector would cut them.
Expects data/mocap/crops, from python tools/zoo/make_entry.py named-person-v2 RECORDINGS.
"""

image_size = 256
num_landmarks = 14
num_figures = 4000  # views; the features of each take 0.6 MB of memory and of the disk

model = dict(
    type="pipelines/frozen_features",
    encoder=dict(
        type="encoders/fusion",
        backbone=dict(type="encoders/pretrained", layers=(5, 8, 11)),
        num_landmarks=num_landmarks,
        attention_layers=2,
    ),
    bottleneck=dict(type="bottlenecks/peak", radius=0.1),
    num_views=num_figures,
)
losses = dict(
    annotated=dict(
        type="losses/annotated", deviation=0.03, earlier_deviation=0.06, earlier_weight=0.5
    ),
    hidden=dict(type="losses/hidden"),
)
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/mocap/crops",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    annotated=True,
    transforms=[dict(type="transforms/lighting")],
)
train = dict(
    iterations=4500,
    batch_size=8,
    lr=0.004,
    muon=4.0,
    betas=(0.9, 0.99),
    amp=True,
    lr_factors=((0, 0.02), (50, 1.0), (1500, 1.0), (4500, 0.01)),
    log_every=250,
    panels_every=0,
)
