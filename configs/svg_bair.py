"""Stochastic video generation with a learned prior (SVG-LP) on BAIR's robot arm.

Paper: Denton and Fergus, Stochastic Video Generation with a Learned Prior, ICML 2018, which shows
curves of SSIM and PSNR, the best of 100 futures: --cfg-options model.samples=99 scores as many.
Data: keypoint-zoo prepare bair --raw FOLDER makes data/bair, as described in factorized_bair.py.
It learns from 12 frames; the test shows 2 and scores the 28 after them.
Recalled: 64 latent dimensions, a beta of 1e-4. 180 000 iterations of 16 clips are our choice.
Hardware: one GPU.
Text differs: as listed in svg_kth.py.
"""

image_size = 64
width = 64
vector = 128
context = 2

model = dict(
    type="pipelines/next_frames",
    context=context,
    samples=9,
    predictor=dict(
        type="predictors/svg",
        train_context=context,
        encoder=dict(
            type="encoders/embedding", out_channels=vector, image_size=image_size, width=width
        ),
        predictor=dict(
            type="predictors/learned_prior", num_landmarks=vector // 2, latent=64, state="points"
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
    frames=dict(type="losses/frames"),
    divergence=dict(type="losses/divergence", weight=1e-4),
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
train = dict(iterations=180_000, batch_size=16, total_batch_size=16, lr=2e-3, checkpoint_every=5000)
evaluate = dict(
    metrics=dict(
        psnr=dict(type="metrics/psnr"),
        ssim=dict(type="metrics/ssim"),
        lpips=dict(type="metrics/lpips"),
    ),
    crop="none",
    batch_size=8,
)
