"""Zhang et al.'s structural landmarks on CelebA, with 10 landmarks.

Paper: Zhang et al., Unsupervised Discovery of Object Landmarks as Structural Representations, CVPR
2018: 3.46 % of the eye distance on MAFL, as the factorized paper quotes it.
Data: aligned CelebA and MAFL in data/celeba, as described in components/datasets/celeba.py. The
regressor has no intercept and the centre as its origin.
As in the official code except: images are not padded, so its constants are rescaled; batch norm has
the usual statistics; the second hourglass and the decoder have the detector's widths; maps of the
decoder as in rasterizers/shares; brightness is scaled, so that only middle grey changes by the
official 32 / 255.
Hardware: one GPU; 300 000 iterations are our choice, a third for each learning rate.
Text differs: not compared, no copy at hand.
"""

image_size = 80
num_landmarks = 10
width = 32

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/zhang", num_landmarks=num_landmarks, width=width),
    bottleneck=dict(type="bottlenecks/channel_softmax", num_landmarks=num_landmarks),
    rasterizer=dict(type="rasterizers/shares", image_size=image_size),
    appearance_encoder=dict(
        type="encoders/region_appearance", num_landmarks=num_landmarks, width=width
    ),
    decoder=dict(type="decoders/zhang", num_landmarks=num_landmarks, width=width),
)
losses = dict(
    likelihood=dict(type="losses/likelihood", weight=0.1, milestones=(100_000, 200_000)),
    concentration=dict(type="losses/concentration", weight=100.0),
    separation=dict(type="losses/separation", weight=20.0, bandwidth=0.16),
    equivariance=dict(
        type="losses/equivariance_points", weight=20_000 * num_landmarks, distance="l2"
    ),
)
data = dict(
    train=dict(type="datasets/celeba", root="data/celeba", image_size=image_size),
    fit=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, split="mafl_train"),
    test=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, split="mafl_test"),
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
    workers=8,
)
train = dict(
    iterations=300_000,
    batch_size=16,
    total_batch_size=16,
    lr=1e-3,
    weight_decay=1e-6,
    checkpoint_every=5000,
    lr_factors=((100_000, 1.0), (100_000, 0.1), (200_000, 0.1), (200_000, 0.01)),
)
evaluate = dict(
    metrics=dict(mafl=dict(type="metrics/regression", normaliser="eyes", eyes=(0, 1))),
    crop="gt",
)
