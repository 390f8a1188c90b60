"""Stochastic video generation with a learned prior (SVG-LP), small, on generated puppets.

Paper: Denton and Fergus, Stochastic Video Generation with a Learned Prior, ICML 2018. It has no
results on puppets. No download; ten minutes on a CPU. svg_kth.py has the published size.
The test shows 10 frames of clips unseen in training and scores the 30 that follow.
"""

image_size = 64
width = 8
vector = 64
context = 10

model = dict(
    type="pipelines/next_frames",
    context=context,
    samples=4,
    predictor=dict(
        type="predictors/svg",
        train_context=context,
        encoder=dict(
            type="encoders/embedding", out_channels=vector, image_size=image_size, width=width
        ),
        predictor=dict(
            type="predictors/learned_prior", num_landmarks=vector // 2, latent=10, state="points"
        ),
        decoder=dict(
            type="decoders/embedding",
            pose_channels=vector,
            appearance_channels=0,
            image_size=image_size,
            width=width,
        ),
    ),
)
losses = dict(
    frames=dict(type="losses/frames", weight=10.0),
    divergence=dict(type="losses/divergence", weight=1e-3),
)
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
    iterations=1500,
    batch_size=4,
    lr=2e-3,
    amp=True,
    clip=1.0,
    lr_factors=((1000, 1.0), (1500, 0.02)),
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(psnr=dict(type="metrics/psnr"), ssim=dict(type="metrics/ssim")),
    batch_size=8,
)
