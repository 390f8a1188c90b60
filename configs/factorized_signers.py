"""Factorized pose, appearance and background of people who sign or gesture; CPU is enough.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020; factorized_bbc.py has its own networks.
Expects data/video: a folder of clips, each of one upright person who faces the camera and fills
most of the frame; name another with --cfg-options data.train.root=PATH.
For a score, labelled frames in data/labelled, as factorized_video.py says.
It downloads DINOv2-small once (88 MB, Apache-2.0). Hardware: one CPU core for 25 minutes.
Text differs: the pose encoder is a head on frozen DINOv2 features, whose landmarks start in pairs,
one for each side of the image. The perceptual loss is replaced by decoding these features, and it
counts most where the two frames differ. The features' foreground teaches the mask, and the
background is inpainted without a network. Both frames get the same small warp.
"""

image_size = 128
num_landmarks = 32
width = 16

model = dict(
    type="pipelines/reconstruction",
    symmetric_pairs=True,
    fit_encoder=True,
    encoder=dict(
        type="encoders/feature_head",
        encoder=dict(type="encoders/pretrained", layers=(5, 8, 11)),
        num_landmarks=num_landmarks,
        sides=3.0,
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.01),
    rasterizer=dict(
        type="rasterizers/gaussian",
        image_size=image_size,
        stride=2,
        kernel="exponential",
        scale=2.0,
    ),
    appearance_encoder=dict(type="encoders/landmark_features", features=128, out_channels=16),
    decoder=dict(
        type="decoders/light_unet", num_landmarks=num_landmarks, appearance_channels=16, width=width
    ),
    feature_decoder=dict(
        type="decoders/features", num_landmarks=num_landmarks, appearance_channels=128
    ),
    compositor=dict(type="compositors/inpaint", margin=2, hole="foreground"),
)
losses = dict(
    pixel=dict(type="losses/pixel"),
    mask=dict(type="losses/foreground_mask", weight=0.1),
    features=dict(type="losses/feature_reconstruction", moving=8.0),
    concentration=dict(type="losses/concentration", weight=0.05 / num_landmarks),
)
data = dict(
    train=dict(
        type="datasets/frames", root="data/video", image_size=image_size, pair_range=(5, 40)
    ),
    train_size=1200,
    views=1,
    fit=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        half="first",
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        half="second",
        labelled_only=True,
        pair="same",
    ),
    optional=("fit", "test"),
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=6.0, scale=0.12, shift=0.12),
        ),
        dict(type="transforms/both_ways"),
    ],
)
train = dict(
    iterations=1200,
    batch_size=8,
    lr=5e-3,
    lr_factors=((0, 0.04), (100, 1.0), (300, 1.0), (1200, 0.01)),
    panels_every=400,
    checkpoint_every=400,
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
