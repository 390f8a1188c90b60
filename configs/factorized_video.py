"""Factorized pose, appearance and background, small, on your own videos; CPU is enough.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020. The model is that of factorized_puppets.py, which says how it differs;
here landmarks also have to follow when the image is rotated.
Expects data/video: keypoint-zoo prepare video my.mp4 makes it, cropped to the subject. If its
masks show a view from above, in which the animal may point anywhere, rotation becomes 180.
For a score, hand-labelled frames: keypoint-zoo prepare video FRAMES --set
annotations=points.csv --out data/labelled. A regressor from landmarks to your points is fitted on
the first half of each clip and scored on the second; without them, nothing is scored.
With other training data than data/video, name these frames too, in data.fit.root and
data.test.root.
It downloads nothing, and so learns little of people who gesture. For them, add a start from DINOv2:
--cfg-options train.teacher=discovery_teacher
The decoder and the losses are ours; factorized_video_paper.py has those of the paper.
Landmarks of new videos: keypoint-zoo predict. About twelve minutes on a CPU.
"""

image_size = 64
num_landmarks = 16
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
    train=dict(type="datasets/frames", root="data/video", image_size=image_size, scene=True),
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
    iterations=2000,
    batch_size=8,
    lr=5e-3,
    betas=(0.9, 0.99),
    amp=True,
    ema=0.98,
    clip=1.0,
    lr_factors=((1000, 1.0), (2000, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
