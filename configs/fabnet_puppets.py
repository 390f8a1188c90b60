"""FAb-Net, small, on generated puppets; no download.

Paper: Wiles et al., Self-supervised learning of a facial attribute embedding from video, BMVC 2018.
It has no results on puppets. Ten minutes on a CPU; fabnet_vox.py has the published size.
"""

image_size = 64
num_landmarks = 32
width = 16

model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(
        type="encoders/embedding", out_channels=8 * width, image_size=image_size, width=width
    ),
    bottleneck=dict(
        type="bottlenecks/coordinates", num_landmarks=num_landmarks, in_channels=8 * width
    ),
    motion=dict(
        type="motions/fabnet", num_landmarks=num_landmarks, image_size=image_size, width=width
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
