"""DRNET's video prediction on KTH: an LSTM continues poses.

Paper: Denton and Birodkar, Unsupervised Learning of Disentangled Representations from Video,
NeurIPS 2017, which shows curves. 10 frames are shown, and those after them predicted.
Data: as in drnet_kth.py, which is trained first if missing. 20 000 iterations are our
choice. Hardware: one GPU, minutes after the image model.
Text differs: as listed in drnet_kth.py; the LSTM also sees the content.
"""

image_size = 128
num_landmarks = 12
width = 64
content = 128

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
            type="datasets/frames", root="data/kth", split="train", image_size=image_size
        ),
    ),
    test=dict(
        type="datasets/clips",
        length=40,
        frame_dataset=dict(
            type="datasets/frames", root="data/kth", split="test", image_size=image_size
        ),
    ),
    workers=8,
)
train = dict(
    init=dict(image_pipeline="drnet_kth:pipeline"),
    iterations=20_000,
    batch_size=32,
    total_batch_size=32,
    lr=1e-3,
    clip=1.0,
    lr_factors=((10_000, 1.0), (20_000, 0.02)),
)
evaluate = dict(
    metrics=dict(
        psnr=dict(type="metrics/psnr"),
        ssim=dict(type="metrics/ssim"),
        lpips=dict(type="metrics/lpips"),
    ),
    crop="none",
    batch_size=8,
)
