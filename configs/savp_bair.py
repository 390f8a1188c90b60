"""Stochastic adversarial video prediction (SAVP) on BAIR's robot arm.

Paper: Lee et al., Stochastic Adversarial Video Prediction, arXiv 2018, which shows curves of the
best of 100 futures: --cfg-options model.samples=99 scores as many.
Data: keypoint-zoo prepare bair --raw FOLDER makes data/bair, as described in factorized_bair.py.
It learns from 12 frames; the test shows 2 and scores the 28 after them. Constants are those of the
official code (MIT); 300 000 iterations. Hardware: one GPU.
Text differs: as listed in savp_kth.py.
"""

image_size = 64
context = 2

model = dict(
    type="pipelines/next_frames",
    context=context,
    samples=9,
    predictor=dict(
        type="predictors/savp",
        image_size=image_size,
        latent=8,
        width=32,
        posterior_width=64,
        train_context=context,
    ),
    clip_critic=dict(type="critics/clip", width=32),
)
losses = dict(
    frames=dict(type="losses/frames", distance="l1", weight=100.0),
    divergence=dict(type="losses/divergence", weight=1.0),
    adversarial=dict(type="losses/adversarial", scores="image_critic", weight=0.1),
    critic=dict(type="losses/critic", scores="image_critic", weight=0.1),
)
data = dict(
    train=dict(
        type="datasets/clips",
        length=12,
        frame_dataset=dict(
            type="datasets/frames", root="data/bair", split="train", image_size=image_size
        ),
    ),
    test=dict(
        type="datasets/clips",
        length=30,
        frame_dataset=dict(
            type="datasets/frames", root="data/bair", split="test", image_size=image_size
        ),
    ),
    workers=8,
)
train = dict(
    iterations=300_000,
    batch_size=16,
    total_batch_size=16,
    lr=2e-4,
    betas=(0.5, 0.999),
    checkpoint_every=5000,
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
