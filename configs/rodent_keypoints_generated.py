"""The keypoint network of the rodent models, learned from generated rodents alone.

No paper: a small U-Net on crops of 2.4 body lengths. Crops without an animal have their points
outside the image, and teach it low scores. rodent_labeller joins it with a detector.
Expects data/rodents/generated_crops, from
python tools/zoo/make_entry.py named-rodent-v2 RECORDINGS.
"""

image_size = 128
num_landmarks = 10
rotation = 180  # degrees
flip_pairs = ((1, 2),)

model = dict(
    type="pipelines/detector",
    encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=16, levels=4),
    bottleneck=dict(type="bottlenecks/peak"),
    tta_rotations=4,
)
losses = dict(
    annotated=dict(type="losses/annotated", deviation=0.025),
    # a missing label is unknown, not hidden
    hidden=dict(type="losses/hidden", probabilities=(0.0,) * num_landmarks),
)
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/rodents/generated_crops",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    annotated=True,
    transforms=[
        dict(type="transforms/flip_pair", time=False, flip_pairs=flip_pairs),
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=rotation, scale=0.12, shift=0.03),
        ),
        dict(
            type="transforms/lighting",
            saturation=(0.0, 1.3),
            color=0.05,
            shadow=0.1,
            noise=0.015,
            invert=0.15,  # as in a thermal camera
        ),
    ],
)
train = dict(
    iterations=4500,
    batch_size=16,
    lr=0.01,
    muon=2.0,
    betas=(0.9, 0.99),
    amp=True,
    clip=1.0,
    lr_factors=((0, 0.02), (50, 1.0), (1500, 1.0), (4500, 0.01)),
    log_every=250,
    panels_every=0,
)
