"""The detector of the models of people, learned from drawn figures alone.

After Zhou et al., Objects as Points, 2019. With its backbone frozen, it carries to photographs.
Expects data/mocap/frames, from python tools/zoo/make_entry.py named-person-v2 RECORDINGS.
"""

image_size = 160  # of the patches that are cut from the frames in training
input_side = 96.0  # of a typical crop in the detector's input

model = dict(
    type="pipelines/instance_detection",
    detector=dict(
        type="detectors/centernet",
        encoder=dict(
            type="encoders/pretrained_unet",
            num_landmarks=2,
            layers=(2, 3, 4),
            widths=(32, 64, 64),
            attention_layers=0,
            frozen_share=1.0,
        ),
        input_side=input_side,
        crop_sides=(80.0, 200.0, 500.0),
        single=False,
        resolves_contacts=True,
    ),
)
losses = dict(centers=dict(type="losses/center_focal", deviation=0.05, side_weight=0.5))
data = dict(
    train=dict(
        type="datasets/instance_patches",
        annotations="data/mocap/frames/instances.json",
        image_size=image_size,
        instance_side=input_side,
        rotation=10,
        zoom=0.25,
        paste=0.0,
    ),
    transforms=[
        dict(
            type="transforms/lighting",
            saturation=(0.3, 1.3),
            color=0.06,
            shadow=0.15,
            blur=0.3,
            noise=0.02,
        )
    ],
)
train = dict(
    iterations=1800,
    batch_size=8,
    lr=0.01,
    muon=2.0,
    betas=(0.9, 0.99),
    amp=True,
    clip=5.0,
    lr_factors=((0, 0.02), (50, 1.0), (600, 1.0), (1800, 0.01)),
    log_every=250,
    panels_every=0,
    measure_images=False,
)
