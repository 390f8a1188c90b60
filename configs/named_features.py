"""Your own keypoints from a few labelled frames, by a head on DINOv2's features; CPU is enough.

No paper: the features tell the parts of an animal apart, and a shallow network on the pixels places
them within a patch. keypoint-zoo fit trains it as a part of named_ensemble_v2. It downloads
DINOv2-small (88 MB) once, and takes about two minutes on one core.
Expects data/labelled, as named_frames does, and takes the same variables.
"""

image_size = 256
num_landmarks = 4
keypoint_names = ()  # keypoint-zoo fit writes them here; by default, those of the dataset
rotation = 180  # degrees by which images are rotated to either side in training
flip_pairs = ()  # left and right keypoints, such as ((1, 2),): half of the images are mirrored

model = dict(
    type="pipelines/frozen_features",
    encoder=dict(
        type="encoders/fusion",
        backbone=dict(type="encoders/pretrained", layers=(5, 8, 11)),
        num_landmarks=num_landmarks,
    ),
    bottleneck=dict(type="bottlenecks/peak"),
    num_views=240,
    augmentation=[
        dict(type="transforms/flip_pair", time=False, flip_pairs=flip_pairs),
        dict(
            type="transforms/tps_pair",  # bent a little, as if in other poses
            driving_warp=dict(
                type="warps/tps_solved", displacement=0.1, scale=1.0, rotation=0.0, offset=0.0
            ),
        ),
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=rotation, scale=0.2, shift=0.15),
        ),
        dict(
            type="transforms/color_jitter",
            brightness=0.3,
            contrast=0.3,
            saturation=0.2,
            hue=0.1,
            pair=True,
        ),
    ],
)
losses = dict(
    # the earlier stage is the linear read-out of the features, which is coarser
    annotated=dict(
        type="losses/annotated", deviation=0.03, earlier_deviation=0.06, earlier_weight=0.5
    ),
    hidden=dict(type="losses/hidden"),
)
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    annotated=True,
    transforms=[dict(type="transforms/lighting")],
)
train = dict(
    iterations=400,
    batch_size=6,
    lr=0.004,
    muon=4.0,
    betas=(0.9, 0.99),
    amp=True,
    lr_factors=((0, 0.04), (32, 1.0), (120, 1.0), (400, 0.01)),
    log_every=200,
    panels_every=0,
)
