"""Video prediction on your own videos: an LSTM moves the landmarks of factorized_video.py.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ICLR 2020 submission, appendix D. It has no results on such videos.
Expects data/video, as factorized_video.py, which is trained first if missing; clips need at least
20 frames. Of other videos in data/other_video, of at least 40 frames, 10 are shown and the 30 that
follow are scored, in one window of each; without them, nothing is scored. Hardware: 2 CPU cores,
minutes after the image model.
"""

image_size = 64
num_landmarks = 16
width = 16

model = dict(
    type="pipelines/forecast",
    image_pipeline=dict(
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
            type="decoders/light_unet",
            num_landmarks=num_landmarks,
            appearance_channels=16,
            width=width,
        ),
        compositor=dict(type="compositors/opacity", num_landmarks=num_landmarks),
    ),
    predictor=dict(type="predictors/lstm", num_landmarks=num_landmarks, width=256, depth=3),
    train_context=10,
    steps=10,
)
losses = dict(state=dict(type="losses/state"))
data = dict(
    train=dict(
        type="datasets/clips",
        length=20,
        frame_dataset=dict(type="datasets/frames", root="data/video", image_size=image_size),
    ),
    test=dict(
        type="datasets/clips",
        length=40,
        frame_dataset=dict(type="datasets/frames", root="data/other_video", image_size=image_size),
    ),
    optional=("test",),
)
train = dict(
    init=dict(image_pipeline="factorized_video:pipeline"),
    panels_every=500,
    iterations=2000,
    batch_size=32,
    lr=1e-3,
    clip=1.0,
    lr_factors=((1000, 1.0), (2000, 0.02)),
)
evaluate = dict(
    metrics=dict(
        psnr=dict(type="metrics/psnr"),
        ssim=dict(type="metrics/ssim"),
        state=dict(type="metrics/state_error"),
    ),
    batch_size=8,
)
