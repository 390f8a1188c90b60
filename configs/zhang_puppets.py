"""Zhang et al.'s structural landmarks, small, on generated puppets; no download.

Paper: Zhang et al., Unsupervised Discovery of Object Landmarks as Structural Representations, CVPR
2018. It has no results on puppets. About ten minutes on 2 CPU cores.
As the paper's version for video: the landmarks of two frames move as the optical flow does, and are
attracted to strong flow. The appearance comes from the other frame.
"""

image_size = 64
num_landmarks = 16
width = 16

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/zhang", num_landmarks=num_landmarks, width=width),
    bottleneck=dict(type="bottlenecks/channel_softmax", num_landmarks=num_landmarks),
    rasterizer=dict(type="rasterizers/shares", image_size=image_size, deviations=(0.12, 0.25)),
    appearance_encoder=dict(
        type="encoders/region_appearance", num_landmarks=num_landmarks, features=width, width=width
    ),
    decoder=dict(type="decoders/zhang", num_landmarks=num_landmarks, levels=2, width=width),
)
losses = dict(
    likelihood=dict(type="losses/likelihood", weight=1.0),
    concentration=dict(type="losses/concentration", weight=100.0),
    separation=dict(type="losses/separation", weight=20.0, bandwidth=0.12),
    equivariance=dict(
        type="losses/equivariance_points", weight=2_000 * num_landmarks, distance="l2"
    ),
    flow=dict(type="losses/flow_points", weight=2_000.0, warmup=200),
    strength=dict(type="losses/flow_strength", weight=100.0),
)
data = dict(
    train=dict(
        type="datasets/flow_pairs",
        gaps=(2, 4, 8),
        flow="exact",
        frame_dataset=dict(type="datasets/puppets", split="train", image_size=image_size),
    ),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(type="datasets/puppets", split="test", clips=64, image_size=image_size),
    transforms=[
        dict(
            type="transforms/color_jitter",
            brightness=0.25,
            contrast=0.5,
            saturation=0.0,
            hue=0.0,
            pair=True,
        ),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/tps_offsets")),
    ],
)
train = dict(
    iterations=1600,
    batch_size=8,
    lr=1e-3,
    amp=True,
    ema=0.99,
    clip=1.0,
    lr_factors=((1100, 1.0), (1600, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(regression=dict(type="metrics/regression")),
    max_items=640,
    fit_items=1000,
)
