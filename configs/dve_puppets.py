"""Descriptor vector exchange (DVE), small, on generated puppets; no download.

Paper: Thewlis et al., Unsupervised Learning of Landmarks by Descriptor Vector Exchange, ICCV 2019.
It has no results on puppets. Ten minutes on a CPU; dve_celeba.py has the published size.
No image is reconstructed: every pixel gets a descriptor, and a landmark lies where the image looks
most like its own. The exchange should make it the same body part on every figure, which our
metrics/consistency measures.
"""

image_size = 64
num_landmarks = 32
descriptor = 32

model = dict(
    type="pipelines/detector",
    encoder=dict(type="encoders/thewlis", num_landmarks=descriptor, widths=(20, 48, 48, 48, 64)),
    bottleneck=dict(
        type="bottlenecks/references",
        num_landmarks=num_landmarks,
        in_channels=descriptor,
        scale=5.0,
    ),
)
losses = dict(exchange=dict(type="losses/vector_exchange", stride=2))
data = dict(
    train=dict(type="datasets/puppets", split="train", image_size=image_size),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(type="datasets/puppets", split="test", clips=64, image_size=image_size),
    transforms=[
        dict(type="transforms/color_jitter"),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/tps_offsets")),
    ],
)
train = dict(
    iterations=800,
    batch_size=8,
    lr=1e-3,
    amp=True,
    ema=0.99,
    clip=1.0,
    lr_factors=((550, 1.0), (800, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(
        regression=dict(type="metrics/regression"), consistency=dict(type="metrics/consistency")
    ),
    max_items=640,
    fit_items=1000,
)
