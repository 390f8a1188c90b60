"""Factorized pose, appearance and background, small, on generated puppets; no download.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020. It has no results on puppets. Twelve minutes on a CPU;
factorized_puppets_full.py has the published size and losses, factorized_puppets_baseline.py is the
paper's baseline.
Unlike the paper, so that this suffices: the median background of each clip supervises
mask, foreground and background (losses/layers); landmarks start apart and are attracted to the
foreground; each image is encoded once for its pose and its appearance; networks work at half the
image's size.
A moving background:
--cfg-options data.train.background=moving data.fit.background=moving data.test.background=moving
"""

image_size = 64
num_landmarks = 16
width = 16

model = dict(
    type="pipelines/reconstruction",
    symmetric_pairs=True,
    encoder=dict(
        type="encoders/anchored",
        num_landmarks=num_landmarks,
        encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=width),
    ),
    bottleneck=dict(
        type="bottlenecks/gaussian", covariance="fixed", variance=0.0025, temperature=0.33
    ),
    rasterizer=dict(
        type="rasterizers/gaussian",
        image_size=image_size,
        stride=2,
        kernel="exponential",
        scale=2.0,
    ),
    appearance_encoder=dict(type="encoders/landmark_features", features=width, out_channels=16),
    decoder=dict(
        type="decoders/light_unet", num_landmarks=num_landmarks, appearance_channels=16, width=width
    ),
    compositor=dict(type="compositors/opacity", num_landmarks=num_landmarks),
)
losses = dict(
    layers=dict(type="losses/layers"),
    on_moving=dict(type="losses/on_moving"),
)
data = dict(
    train=dict(
        type="datasets/puppets",
        split="train",
        pair_range=(8, 31),
        image_size=image_size,
        scene=True,
    ),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(type="datasets/puppets", split="test", clips=64, image_size=image_size),
    transforms=[dict(type="transforms/both_ways")],
)
train = dict(
    iterations=2700,
    batch_size=8,
    lr=5e-3,
    betas=(0.9, 0.99),
    amp=True,
    ema=0.98,
    clip=1.0,
    lr_factors=((1350, 1.0), (2700, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(
        regression=dict(type="metrics/regression"),
        containment=dict(type="metrics/containment"),
        mask=dict(type="metrics/mask_iou"),
        psnr=dict(type="metrics/psnr"),
    ),
    max_items=640,
    fit_items=1000,
)
