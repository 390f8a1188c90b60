"""Ten landmarks of a mouse on a treadmill, from the side and from below, learned without labels.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020. It has no results on this recording. This is factorized_video.py on
the first 700 frames of Lightning Pose's example video. A regressor from landmarks to the paws is
fitted on 45 labelled frames and scored on 15 others; so few labels cannot fit more landmarks.
Expects data/treadmill. This command prepares it, trains, and publishes the entry:
python tools/zoo/make_entry.py factorized-treadmill RECORDINGS
"""

image_size = 64
num_landmarks = 10
width = 16
rotation = 10.0  # degrees by which images are rotated to either side in training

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
    covering=dict(type="losses/covering"),
    equivariance=dict(type="losses/equivariance_points", weight=1.0),
)
data = dict(
    train=dict(
        type="datasets/frames", root="data/treadmill/train", image_size=image_size, scene=True
    ),
    fit=dict(
        type="datasets/frames",
        root="data/treadmill/labelled_fit",
        annotations="data/treadmill/labelled_fit.csv",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/treadmill/labelled_test",
        annotations="data/treadmill/labelled_test.csv",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    transforms=[
        # the same for both frames, so that a few clips are not memorised
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=rotation),
        ),
        dict(type="transforms/color_jitter", hue=0.1, pair=True),
        dict(type="transforms/both_ways"),
        dict(
            type="transforms/second_view",
            driving_warp=dict(type="warps/similarity", rotation=rotation),
        ),
    ],
)
train = dict(
    iterations=1500,
    batch_size=8,
    lr=5e-3,
    betas=(0.9, 0.99),
    amp=True,
    ema=0.98,
    clip=1.0,
    lr_factors=((750, 1.0), (1500, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
