"""The network on the pixels of named_person, with which distill and fit go on.

No paper: a U-Net on a pretrained ResNet-18, learned from drawn figures. It sees no photograph.
Expects data/mocap/crops, from python tools/zoo/make_entry.py named-person-v2 RECORDINGS.
"""

image_size = 128
num_landmarks = 14
rotation = 20  # degrees
flip_pairs = ((3, 2), (4, 1), (5, 0), (9, 8), (10, 7), (11, 6))

model = dict(
    type="pipelines/detector",
    encoder=dict(type="encoders/pretrained_unet", num_landmarks=num_landmarks),
    bottleneck=dict(type="bottlenecks/peak", radius=0.1),
    tta_rotations=1,
)
losses = dict(
    annotated=dict(type="losses/annotated", deviation=0.03), hidden=dict(type="losses/hidden")
)
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/mocap/crops",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    annotated=True,
    transforms=[
        dict(type="transforms/flip_pair", time=False, flip_pairs=flip_pairs),
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=rotation, scale=0.1, shift=0.05),
        ),
        dict(
            type="transforms/lighting",
            saturation=(0.3, 1.3),
            color=0.06,
            shadow=0.15,
            blur=0.3,
            noise=0.02,
        ),
    ],
)
train = dict(
    iterations=1800,
    batch_size=16,
    lr=0.015,
    muon=2.0,
    betas=(0.9, 0.99),
    amp=True,
    clip=1.0,
    lr_factors=((0, 0.02), (50, 1.0), (600, 1.0), (1800, 0.01)),
    log_every=250,
    panels_every=0,
)
