"""The detector of the rodent models, learned from generated rodents alone.

After Zhou et al., Objects as Points, 2019. An animal's box is its crop, of 2.4 body lengths.
Expects data/rodents/generated_frames, from
python tools/zoo/make_entry.py named-rodent-v2 RECORDINGS.
"""

image_size = 128  # of the patches that are cut from the frames in training
typical_side = 2.4 * 72  # of a crop in a user's frame; predict tries a quarter to 11 times this
input_side = 2.4 * 24  # the same in the detector's input

model = dict(
    type="pipelines/instance_detection",
    detector=dict(
        type="detectors/centernet",
        encoder=dict(type="encoders/light_unet", num_landmarks=2, width=12, levels=4),
        input_side=input_side,
        crop_sides=(typical_side / 2, typical_side, typical_side * 2),
        single=False,
        resolves_contacts=True,
    ),
)
losses = dict(centers=dict(type="losses/center_focal", deviation=0.05, side_weight=0.5))
data = dict(
    train=dict(
        type="datasets/instance_patches",
        annotations="data/rodents/generated_frames/instances.json",
        image_size=image_size,
        instance_side=input_side,
        rotation=180,
        zoom=0.15,
        paste=0.0,
    ),
    transforms=[
        dict(
            type="transforms/lighting",
            saturation=(0.0, 1.3),
            color=0.05,
            shadow=0.1,
            noise=0.015,
            invert=0.15,  # as in a thermal camera
        )
    ],
)
train = dict(
    iterations=3000,
    batch_size=16,
    lr=0.01,
    muon=2.0,
    betas=(0.9, 0.99),
    amp=True,
    clip=5.0,
    lr_factors=((0, 0.02), (50, 1.0), (1000, 1.0), (3000, 0.01)),
    log_every=250,
    panels_every=0,
    measure_images=False,
)
