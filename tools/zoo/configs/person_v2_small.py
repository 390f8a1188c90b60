"""The network on the pixels of named-person-v2, which goes on from that of named-person."""

_base_ = "named_frames"

num_landmarks = 14
rotation = 30
flip_pairs = ((3, 2), (4, 1), (5, 0), (9, 8), (10, 7), (11, 6))

model = dict(
    encoder=dict(_delete_=True, type="encoders/pretrained_unet", num_landmarks=num_landmarks),
    bottleneck=dict(_delete_=True, type="bottlenecks/peak", radius=0.1),
)
losses = dict(
    annotated=dict(deviation=0.03),
    hidden=dict(type="losses/hidden", probabilities=(0.0,) * num_landmarks),
)
data = dict(
    train=dict(root="data/mocap/v2_crops"),
    fit=None,
    test=None,
    optional=(),
    transforms=[
        dict(type="transforms/flip_pair", time=False, flip_pairs=flip_pairs),
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=20, scale=0.1, shift=0.05),
        ),
        dict(
            type="transforms/lighting",
            saturation=(0.3, 1.3),
            color=0.06,
            shadow=0.15,
            blur=0.3,
            noise=0.02,
        ),
    ],
)
train = dict(
    init=dict(encoder="runs/start/encoder.pth"),
    iterations=90,
    batch_size=16,
    lr=0.002,
    lr_factors=((0, 0.02), (15, 1.0), (30, 1.0), (90, 0.01)),
    panels_every=0,
)
