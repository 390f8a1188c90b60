"""Stacked hourglasses, small, on annotated puppets: the bound for models that see no annotation.

Paper: Newell et al., Stacked Hourglass Networks for Human Pose Estimation, ECCV 2016. It has no
results on puppets. hourglass_h36m.py has the published size.
"""

image_size = 64
num_landmarks = 15
width = 32

model = dict(
    type="pipelines/detector",
    encoder=dict(
        type="encoders/stacked_hourglass",
        num_landmarks=num_landmarks,
        stacks=2,
        width=width,
        stride=2,
    ),
    bottleneck=dict(type="bottlenecks/peak"),
)
losses = dict(annotated=dict(type="losses/annotated"))
data = dict(
    train=dict(type="datasets/puppets", split="train", image_size=image_size),
    annotated=True,
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    test=dict(type="datasets/puppets", split="test", clips=64, image_size=image_size),
    transforms=[
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=15, scale=0.1, shift=0.05),
        ),
        dict(type="transforms/color_jitter"),
    ],
)
train = dict(
    iterations=1500,
    batch_size=16,
    lr=3e-3,
    betas=(0.9, 0.99),
    amp=True,
    clip=1.0,
    lr_factors=((0, 0.02), (50, 1.0), (750, 1.0), (1500, 0.02)),
    panels_every=500,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(error=dict(type="metrics/keypoint_error")),
    max_items=640,
    fit_items=1000,
)
