"""The factorized model with a stacked hourglass as its pose encoder, on generated puppets.

No paper has it: the detector of hourglass_puppets.py, which learns from annotation there, learns
without any in place of the encoder of factorized_puppets.py. No download; twelve minutes on a CPU.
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
        encoder=dict(
            type="encoders/stacked_hourglass",
            num_landmarks=num_landmarks,
            stacks=1,
            width=32,
            stride=2,
        ),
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
    appearance_encoder=dict(type="encoders/landmark_features", features=32, out_channels=16),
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
