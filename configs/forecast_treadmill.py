"""Forecasts the strides of a mouse: an LSTM moves the landmarks of factorized_treadmill.py.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ICLR 2020 submission, appendix D. It has no results on this recording. This is
forecast_video.py on the first 700 frames of Lightning Pose's example video. The rest is cut into
ten clips, of which 10 frames are shown and the 19 that follow are scored.
The LSTM is small for so few frames; its loss and training length were chosen within the first 700.
Expects data/treadmill. This command prepares it, trains, and publishes the entry:
python tools/zoo/make_entry.py forecast-treadmill RECORDINGS
"""

image_size = 64
num_landmarks = 10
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
    predictor=dict(type="predictors/lstm", num_landmarks=num_landmarks, width=64, depth=1),
    train_context=10,
    steps=19,
)
losses = dict(state=dict(type="losses/state", distance="l1"))
data = dict(
    train=dict(
        type="datasets/clips",
        length=29,
        frame_dataset=dict(
            type="datasets/frames", root="data/treadmill/train", image_size=image_size
        ),
    ),
    test=dict(
        type="datasets/clips",
        length=29,
        frame_dataset=dict(
            type="datasets/frames", root="data/treadmill/test", image_size=image_size
        ),
    ),
)
train = dict(
    init=dict(image_pipeline="factorized_treadmill:pipeline"),
    panels_every=500,
    iterations=700,
    batch_size=32,
    lr=3e-3,
    clip=1.0,
    lr_factors=((400, 1.0), (700, 0.02)),
)
evaluate = dict(
    metrics=dict(
        state=dict(type="metrics/state_error"),
        psnr=dict(type="metrics/psnr"),
        ssim=dict(type="metrics/ssim"),
    ),
    batch_size=8,
)
