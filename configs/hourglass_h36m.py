"""Stacked hourglasses on Simplified Human3.6M: what annotation gives, beside models without it.

Paper: Newell et al., Stacked Hourglass Networks for Human Pose Estimation, ECCV 2016. KeypointGAN
(Jakab et al., CVPR 2020, table 1) reports 2.16 % of the image side for it, factorized table 1 too.
Data: as in keypointgan_h36m.py, with the joints of the training images.
How those papers trained it is not published: size, learning rate, rotations and scales are Newell
et al.'s, 400 000 iterations those of keypointgan_h36m.py. Hardware: one GPU.
Text differs: (recalled, no copy at hand) images of 256 pixels, maps of a quarter of that (here 128
and half: both 64 x 64 cells); maps are compared with a Gaussian by their squares (here as
distributions, by cross-entropy).
"""

image_size = 128
num_landmarks = 32
width = 256
flip_pairs = (
    *((6, 1), (7, 2), (8, 3), (9, 4), (10, 5), (16, 24), (17, 25)),
    *((18, 26), (19, 27), (20, 28), (21, 29), (22, 30), (23, 31)),
)

model = dict(
    type="pipelines/detector",
    encoder=dict(
        type="encoders/stacked_hourglass", num_landmarks=num_landmarks, width=width, stride=2
    ),
    bottleneck=dict(type="bottlenecks/peak"),
)
losses = dict(annotated=dict(type="losses/annotated"))
data = dict(
    train=dict(type="datasets/simple_h36m", root="data/simple_h36m", image_size=image_size),
    annotated=True,
    test=dict(
        type="datasets/simple_h36m", root="data/simple_h36m", image_size=image_size, split="test"
    ),
    transforms=[
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=30, scale=0.25, shift=0.0),
        )
    ],
    workers=8,
)
train = dict(
    iterations=400_000,
    batch_size=16,
    total_batch_size=16,
    lr=2.5e-4,
    clip=1.0,
    checkpoint_every=5000,
    lr_factors=((300_000, 1.0), (300_000, 0.2), (400_000, 0.2)),
    cudnn_benchmark=True,
)
evaluate = dict(
    metrics=dict(
        direct=dict(
            type="metrics/keypoint_error",
            flip_pairs=flip_pairs,
            activities=("waiting", "posing", "greeting", "directions", "discussion", "walking"),
        )
    ),
    crop="gt",
)
