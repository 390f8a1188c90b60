"""X2Face's warps, driven by landmarks that lie on the figure, on generated puppets; no download.

No paper has it: instead of a vector that X2Face's own encoder learns, motions/x2face gets the
landmarks of factorized_puppets.py, which is trained first if missing. Ten minutes on a CPU.
"""

image_size = 64
num_landmarks = 16
width = 16

model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(
        type="encoders/anchored",
        num_landmarks=num_landmarks,
        encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=width),
    ),
    bottleneck=dict(
        type="bottlenecks/gaussian", covariance="fixed", variance=0.0025, temperature=0.33
    ),
    motion=dict(
        type="motions/x2face", num_landmarks=num_landmarks, image_size=image_size, width=width
    ),
    decoder=dict(type="decoders/moved"),
)
losses = dict(pixel=dict(type="losses/pixel", weight=10.0))
data = dict(
    train=dict(type="datasets/puppets", split="train", image_size=image_size),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(
        type="datasets/first_source",
        frame_dataset=dict(type="datasets/puppets", split="test", clips=64, image_size=image_size),
    ),
)
train = dict(
    init=dict(encoder="factorized_puppets"),
    groups=dict(detector=dict(lr=1e-4)),
    iterations=2400,
    batch_size=16,
    lr=1e-3,
    betas=(0.5, 0.999),
    amp=True,
    ema=0.99,
    clip=1.0,
    lr_factors=((1700, 1.0), (2400, 0.02)),
    panels_every=500,
    checkpoint_every=500,
)
evaluate = dict(
    metrics=dict(l1=dict(type="metrics/l1"), regression=dict(type="metrics/regression")),
    max_items=640,
    fit_items=1000,
)
