"""Thewlis et al.'s landmarks from equivariance alone, small, on generated puppets; no download.

Paper: Thewlis et al., Unsupervised Learning of Object Landmarks by Factorized Spatial Embeddings,
ICCV 2017. It has no results on puppets. About ten minutes on 2 CPU cores.
No image is reconstructed: the detector learns to follow known warps, and may follow the background,
which moves with them. Other models can start from it: train.init.encoder=thewlis_puppets.
"""

image_size = 64
num_landmarks = 16

model = dict(
    type="pipelines/detector",
    encoder=dict(type="encoders/thewlis", num_landmarks=num_landmarks, widths=(20, 48, 48, 48, 64)),
    bottleneck=dict(type="bottlenecks/gaussian"),
)
losses = dict(
    alignment=dict(type="losses/alignment"),
    diversity=dict(type="losses/diversity", patch=4),
)
data = dict(
    train=dict(type="datasets/puppets", split="train", image_size=image_size),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(type="datasets/puppets", split="test", clips=64, image_size=image_size),
    transforms=[
        dict(type="transforms/color_jitter"),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/tps_offsets")),
    ],
)
train = dict(
    iterations=2400,
    batch_size=8,
    lr=1e-3,
    amp=True,
    ema=0.99,
    clip=1.0,
    lr_factors=((1700, 1.0), (2400, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(regression=dict(type="metrics/regression")),
    max_items=640,
    fit_items=1000,
)
