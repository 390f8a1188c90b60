"""forecast_video.py on the landmarks of factorized_video_pretrained.py; CPU is enough.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ICLR 2020 submission, appendix D; it has no such row. The image model, and before
it discovery_frames.py, are trained first if missing. Expects data/video and, for a score,
data/other_video, as forecast_video.py does.
"""

image_size = 96
num_landmarks = 16
width = 16

model = dict(
    type="pipelines/forecast",
    image_pipeline=dict(
        type="pipelines/reconstruction",
        symmetric_pairs=True,
        encoder=dict(
            type="encoders/feature_head",
            encoder=dict(
                type="encoders/pretrained",
                name="vit_small_patch14_dinov2",
                weights="hf:facebook/dinov2-small@ed25f3a31f01632728cabb09d1542f84ab7b0056",
                layers=(7, 9, 11),
                input_size=224,
            ),
            num_landmarks=num_landmarks,
            features=128,
        ),
        bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.0025),
        rasterizer=dict(
            type="rasterizers/gaussian",
            image_size=image_size,
            stride=2,
            kernel="exponential",
            scale=2.0,
        ),
        appearance_encoder=dict(type="encoders/landmark_features", features=128, out_channels=16),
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
    init=dict(image_pipeline="factorized_video_pretrained:pipeline"),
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
