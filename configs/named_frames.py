"""Your own keypoints, learned from a few labelled frames of your videos; CPU is enough.

No paper: a small U-Net whose maps learn where the labels are. keypoint-zoo name trains it several
times, to tell how large its error is.
Expects data/labelled: frames with points placed by hand, all cropped to the animal, from
keypoint-zoo prepare video FRAMES --set annotations=points.csv --out data/labelled
Set the number of points: --cfg-options num_landmarks=4. Pictures are turned in any direction, as if
seen from above; if up is always up, add rotation=15: surer points then tell where others are
With flip_pairs they are also mirrored; keypoint-zoo name tells these pairs by the points' names.
Frames in data/other_labelled are for a score; without them, nothing is scored.
"""

# fmt: off
image_size = 128
num_landmarks = 4
keypoint_names = ()  # keypoint-zoo name writes them here; without, those of the data are used
width = 16
rotation = 180  # degrees by which pictures are turned to either side in training
flip_pairs = ()  # left and right keypoints, such as ((1, 2),): half of the pictures are mirrored

model = dict(
    type="pipelines/detector",
    encoder=dict(
        type="encoders/light_unet", num_landmarks=num_landmarks, width=width, levels=4),
    bottleneck=dict(
        type="bottlenecks/pictorial", num_landmarks=num_landmarks, most=6 * (1 - rotation // 180)),
    turns=1 + 3 * (rotation // 180),  # 4 if pictures are turned in any direction
)
losses = dict(annotated=dict(type="losses/annotated"))
data = dict(
    train=dict(type="datasets/frames", root="data/labelled", image_size=image_size,
               labelled_only=True, pair="same"),
    annotated=True,
    fit=dict(type="datasets/frames", root="data/labelled", image_size=image_size,  # of competitors
             labelled_only=True, pair="same"),
    test=dict(type="datasets/frames", root="data/other_labelled", image_size=image_size,
              labelled_only=True, pair="same"),
    optional=("fit", "test"),
    transforms=[
        dict(type="transforms/flip_pair", time=False, flip_pairs=flip_pairs),
        dict(type="transforms/tps_pair",  # bent a little, as if in other poses
             driving_warp=dict(type="warps/tps_solved", displacement=0.1, scale=1.0, rotation=0.0,
                               offset=0.0)),
        dict(type="transforms/tps_pair",
             driving_warp=dict(type="warps/similarity", rotation=rotation, scale=0.2, shift=0.15)),
        dict(type="transforms/color_jitter", brightness=0.3, contrast=0.3, saturation=0.2, hue=0.1,
             pair=True)],
)
train = dict(
    iterations=800, batch_size=4, lr=0.02, muon=2.0, betas=(0.9, 0.99), amp=True, clip=1.0,
    lr_factors=((0, 0.02), (25, 1.0), (240, 1.0), (800, 0.02)), panels_every=400,
)
evaluate = dict(metrics=dict(error=dict(type="metrics/keypoint_error")))
