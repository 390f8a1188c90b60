"""The head on DINOv2's features of named-person-v2, which goes on from that of named-person."""

_base_ = "mocap_figures"

num_figures = 1  # so each stored crop is seen in one view
losses = dict(hidden=dict(type="losses/hidden", probabilities=(0.0,) * 14))
data = dict(
    train=dict(
        _delete_=True,
        type="datasets/frames",
        root="data/mocap/v2_crops",
        image_size=256,
        labelled_only=True,
        pair="same",
    )
)
train = dict(
    init=dict(encoder="runs/start/feature_encoder.pth"),
    iterations=1200,
    lr=0.0015,
    lr_factors=((0, 0.02), (50, 1.0), (400, 1.0), (1200, 0.01)),
)
