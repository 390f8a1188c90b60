"""DRNET's video prediction, small: an LSTM continues poses; no download.

Paper: Denton and Birodkar, Unsupervised Learning of Disentangled Representations from Video,
NeurIPS 2017. It has no results on puppets. drnet_puppets.py is trained first if missing, then
minutes on a CPU. The test shows 10 frames of clips unseen in training and scores the 30 that
follow.
"""

image_size = 64
num_landmarks = 5
width = 16
content = 64

model = dict(
    type="pipelines/forecast",
    image_pipeline=dict(
        type="pipelines/reconstruction",
        encoder=dict(
            type="encoders/embedding",
            out_channels=2 * num_landmarks,
            image_size=image_size,
            width=width,
        ),
        bottleneck=dict(type="bottlenecks/direction"),
        rasterizer=dict(type="rasterizers/coordinates"),
        appearance_encoder=dict(
            type="encoders/embedding", out_channels=content, image_size=image_size, width=width
        ),
        decoder=dict(
            type="decoders/embedding",
            pose_channels=2 * num_landmarks,
            appearance_channels=content,
            image_size=image_size,
            width=width,
        ),
        scene_critic=dict(type="critics/pair", in_channels=2 * num_landmarks),
    ),
    predictor=dict(
        type="predictors/lstm", num_landmarks=num_landmarks, width=256, depth=2, state="points"
    ),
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
    init=dict(image_pipeline="drnet_puppets:pipeline"),
    iterations=2000,
    batch_size=32,
    lr=1e-3,
    clip=1.0,
    lr_factors=((1000, 1.0), (2000, 0.02)),
)
evaluate = dict(
    metrics=dict(psnr=dict(type="metrics/psnr"), ssim=dict(type="metrics/ssim")),
    batch_size=8,
)
