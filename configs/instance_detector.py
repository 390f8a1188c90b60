"""A detector of the animals in whole frames, learned from a few labelled frames; CPU is enough.

After Zhou et al., Objects as Points, 2019: a small U-Net predicts a heatmap of centres and a map of
sizes. keypoint-zoo fit trains it as a part of named_ensemble_v2, and sets crop_sides, input_side
and single from the labels. About one minute on one core.
Expects data/instances/instances.json: a COCO file with a box around each animal, beside its images.
"""

image_size = 128  # of the patches that are cut from the frames in training
crop_sides = (48.0, 48.0, 48.0)  # least, median and largest side of a box, in pixels of the frames
input_side = 48.0  # frames are resized such that the median box has this side
single = False  # whether every frame shows one animal
rotation = 180  # degrees by which patches are rotated to either side

model = dict(
    type="pipelines/instance_detection",
    detector=dict(
        type="detectors/centernet",
        encoder=dict(type="encoders/light_unet", num_landmarks=2, width=12, levels=4),
        input_side=input_side,
        crop_sides=crop_sides,
        single=single,
        resolves_contacts=True,
    ),
)
# Animals that may touch get narrower peaks, and more pasted neighbours.
losses = dict(centers=dict(type="losses/center_focal", deviation=(5 + 2 * single) / 100))
data = dict(
    train=dict(
        type="datasets/instance_patches",
        annotations="data/instances/instances.json",
        image_size=image_size,
        instance_side=input_side,
        rotation=rotation,
        paste=0.9 - 0.4 * single,
    ),
    transforms=[
        dict(
            type="transforms/lighting",
            gain=0.35,
            offset=0.1,
            saturation=(0.0, 1.3),
            color=0.07,
            shadow=0.15,
            blur=0.3,
            noise=0.02,
        ),
    ],
)
train = dict(
    iterations=600,
    batch_size=6,
    lr=0.01,
    muon=2.0,
    betas=(0.9, 0.99),
    clip=5.0,
    lr_factors=((0, 0.04), (30, 1.0), (180, 1.0), (600, 0.02)),
    log_every=200,
    measure_images=False,
)
