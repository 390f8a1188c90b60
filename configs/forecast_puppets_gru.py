"""Video prediction on generated puppets with the GRU of Monkey-Net in place of the LSTM.

Paper: Lee et al., Unsupervised landmark detection for video generation, section 4.2, which uses it
to predict 32 frames from one and reports no numbers. Here both it and the LSTM of
forecast_puppets.py see 10 frames.
No download; factorized_puppets.py is trained first if missing, then minutes on 2 CPU cores. The
test shows 10 frames of clips unseen in training and scores the 30 that follow.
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
    predictor=dict(type="predictors/gru", num_landmarks=num_landmarks, width=1024),
    train_context=10,
    steps=10,
)
losses = dict(state=dict(type="losses/state"))
data = dict(
    train=dict(
        type="datasets/clips",
        length=20,
        frame_dataset=dict(
            type="datasets/puppets",
            split="train",
            clips=400,
            frames_per_clip=40,
            image_size=image_size,
        ),
    ),
    test=dict(
        type="datasets/clips",
        length=40,
        frame_dataset=dict(
            type="datasets/puppets",
            split="test",
            clips=64,
            frames_per_clip=40,
            image_size=image_size,
        ),
    ),
)
train = dict(
    init=dict(image_pipeline="factorized_puppets:pipeline"),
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
