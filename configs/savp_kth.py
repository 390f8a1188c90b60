"""Stochastic adversarial video prediction (SAVP) on KTH.

Paper: Lee et al., Stochastic Adversarial Video Prediction, arXiv 2018, which shows curves of the
best of 100 futures: --cfg-options model.samples=99 scores as many.
Data: keypoint-zoo prepare kth --raw FOLDER makes data/kth, as described in factorized_kth.py.
It learns from 20 frames; the test shows 10 and scores the 30 after them. Constants are those of the
official code (MIT); 300 000 iterations. Hardware: one GPU.
The deterministic variant: --cfg-options model.predictor.latent=0 model.samples=0
losses.divergence=None
Text differs: (recalled, no copy at hand) a second critic scores futures sampled from the posterior,
and its features are matched (here one critic, for futures drawn as at inference).
"""

image_size = 64
context = 10

model = dict(
    type="pipelines/next_frames",
    context=context,
    samples=9,
    predictor=dict(
        type="predictors/savp",
        image_size=image_size,
        latent=32,
        width=32,
        posterior_width=64,
        train_context=context,
    ),
    clip_critic=dict(type="critics/clip", width=32),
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
    iterations=300_000,
    batch_size=16,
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
