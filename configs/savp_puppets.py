"""Stochastic adversarial video prediction (SAVP), small, on generated puppets; no download.

Paper: Lee et al., Stochastic Adversarial Video Prediction, arXiv 2018. It has no results on
puppets. Ten minutes on a CPU; savp_kth.py has the published size.
The test shows 10 frames of clips unseen in training and scores the 30 that follow.
"""

image_size = 64
context = 10

model = dict(
    type="pipelines/next_frames",
    context=context,
    samples=4,
    predictor=dict(
        type="predictors/savp",
        image_size=image_size,
        latent=4,
        width=4,
        posterior_width=8,
        train_context=context,
    ),
    clip_critic=dict(type="critics/clip", width=4),
)
losses = dict(
    frames=dict(type="losses/frames", distance="l1", weight=100.0),
    divergence=dict(type="losses/divergence", weight=0.01),
    adversarial=dict(type="losses/adversarial", scores="image_critic", weight=0.1),
    critic=dict(type="losses/critic", scores="image_critic", weight=0.1),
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
    iterations=300,
    batch_size=4,
    lr=1e-3,
    betas=(0.5, 0.999),
    amp=True,
    clip=1.0,
    lr_factors=((200, 1.0), (300, 0.02)),
    checkpoint_every=50,
)
evaluate = dict(
    metrics=dict(psnr=dict(type="metrics/psnr"), ssim=dict(type="metrics/ssim")),
    batch_size=8,
)
