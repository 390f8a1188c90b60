"""Your own keypoints, learned from a few labelled frames of your videos; CPU is enough.

No paper: a small U-Net whose maps learn where the labels are. keypoint-zoo fit trains it several
times, to estimate its error.
Expects data/labelled: hand-labelled frames, all cropped to the animal, from
keypoint-zoo prepare video FRAMES --set annotations=points.csv --out data/labelled
Set the number of points: --cfg-options num_landmarks=4. Images are rotated in any direction, as if
seen from above; if up is always up, add rotation=15: confident points then guide the others.
With flip_pairs they are also mirrored; keypoint-zoo fit infers these pairs from the keypoint names.
Frames in data/other_labelled are for a score; without them, nothing is scored.
"""

image_size = 128
num_landmarks = 4
keypoint_names = ()  # keypoint-zoo fit writes them here; by default, those of the dataset
width = 16
levels = 4
rotation = 180  # degrees by which images are rotated to either side in training
flip_pairs = ()  # left and right keypoints, such as ((1, 2),): half of the images are mirrored

model = dict(
    type="pipelines/detector",
    encoder=dict(
        type="encoders/light_unet", num_landmarks=num_landmarks, width=width, levels=levels
    ),
    bottleneck=dict(
        type="bottlenecks/pictorial",
        num_landmarks=num_landmarks,
        max_penalty=6 * (1 - rotation // 180),
    ),
    tta_rotations=1 + 3 * (rotation // 180),  # 4 if images are rotated in any direction
)
losses = dict(annotated=dict(type="losses/annotated"))
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    annotated=True,
    fit=dict(  # for the baselines
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/other_labelled",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    optional=("fit", "test"),
    transforms=[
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
train = dict(
    iterations=800,
    batch_size=4,
    lr=0.02,
    muon=2.0,
    betas=(0.9, 0.99),
    amp=True,
    clip=1.0,
    lr_factors=((0, 0.02), (25, 1.0), (240, 1.0), (800, 0.02)),
    panels_every=400,
)
evaluate = dict(metrics=dict(error=dict(type="metrics/keypoint_error")))
