"""The finder of faces that the bundled models of faces share; it learns from boxes alone.

After Zhou et al., Objects as Points, 2019. A small network proposes squares, and DINOv2's features
confirm them. A square is FairFace's crop: from the forehead to the chin, around the nose.
Expects data/fairface/scenes, collages of faces with their boxes, which this command writes first:
python tools/zoo/make_entry.py keypointgan-faces RECORDINGS
It downloads MobileNetV4 (15 MB) and DINOv2-small (88 MB) once, both under Apache-2.0.
Hardware: one CPU core for about ten minutes.
"""

_base_ = "_base_/head_finder.py"

image_size = 128  # of the patches that are cut from the scenes
scenes = "data/fairface/scenes/instances.json"

model = dict(
    type="pipelines/instance_detection",
    detector=dict(**_base_.head_finder, noun="face"),
)
losses = dict(centers=dict(type="losses/center_focal", deviation=0.12, side_weight=0.5))
data = dict(
    train=dict(
        type="datasets/instance_patches",
        annotations=scenes,
        image_size=image_size,
        instance_side=_base_.head_side,
        rotation=35.0,
        zoom=0.5,
        paste=0.0,
    ),
    transforms=[
        dict(
            type="transforms/lighting",
            gain=0.4,
            offset=0.1,
            saturation=(0.0, 1.4),
            color=0.1,
            shadow=0.2,
            blur=0.2,
            noise=0.03,
        ),
    ],
)
train = dict(
    iterations=2500,
    batch_size=16,
    lr=4e-3,
    muon=2.0,
    weight_decay=1e-5,
    clip=5.0,
    lr_factors=((0, 0.04), (62, 1.0), (833, 1.0), (2500, 0.01)),
    log_every=200,
    panels_every=0,
    checkpoint_every=2000,
    measure_images=False,
)
del _base_.head_finder
