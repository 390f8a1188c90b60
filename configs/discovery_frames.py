"""Landmarks without labels in any photographs or video, on frozen DINOv2 features; CPU is enough.

No paper: a small head finds landmarks from which the features of the object can be reconstructed.
They must also follow a warped second view of each image. The camera may move, and every image may
show another individual. It downloads DINOv2-small once (88 MB, Apache-2.0).
Expects data/video: a folder of images, a video, or a set from keypoint-zoo prepare; name another
with --cfg-options data.train.root=PATH. The subject should span a quarter of the image or more,
with background around it. At most 1000 frames are used. If the masks of a set show a view from
above, rotation becomes 180, so that the landmarks turn with the subject. Set it yourself for
photographs, and without masks.
For a score, hand-labelled frames: keypoint-zoo prepare video FRAMES --set annotations=points.csv
--out data/labelled. A regressor from landmarks to your points is fitted on the first half of each
clip and scored on the second; without them, nothing is scored. With other training data than
data/video, name these frames too, in data.fit.root and data.test.root.
For a fast model without the backbone: keypoint-zoo distill.
"""

image_size = 224
num_landmarks = 16
rotation = 15.0  # degrees by which the second view is rotated to either side

model = dict(
    type="pipelines/feature_reconstruction",
    encoder=dict(
        type="encoders/feature_head",
        encoder=dict(
            type="encoders/pretrained",
            name="vit_small_patch14_dinov2",
            weights="hf:facebook/dinov2-small@ed25f3a31f01632728cabb09d1542f84ab7b0056",
            layers=(7, 9, 11),
            input_size=224,
        ),
        num_landmarks=num_landmarks,
        features=128,
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.01),
    rasterizer=dict(
        type="rasterizers/gaussian",
        image_size=image_size,
        map_size=16,  # as many as the backbone has patches
        kernel="exponential",
        scale=2.0,
    ),
    decoder=dict(type="decoders/features", num_landmarks=num_landmarks, appearance_channels=128),
)
losses = dict(
    features=dict(type="losses/feature_reconstruction"),
    concentration=dict(type="losses/concentration", weight=0.05 / num_landmarks),
    # optional, so that data.transforms can be replaced by a list without a second view
    equivariance=dict(type="losses/equivariance_points", weight=1.0, optional=True),
)
data = dict(
    train=dict(type="datasets/frames", root="data/video", image_size=image_size, pair="same"),
    train_size=1000,
    views=1,
    fit=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        half="first",
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        half="second",
        labelled_only=True,
        pair="same",
    ),
    optional=("fit", "test"),
    transforms=[
        dict(
            type="transforms/second_view",
            driving_warp=dict(type="warps/similarity", rotation=rotation, scale=0.12, shift=0.18),
        ),
    ],
)
train = dict(
    iterations=1000,
    batch_size=16,
    lr=5e-3,
    lr_factors=((0, 0.04), (100, 1.0), (250, 1.0), (1000, 0.01)),
    panels_every=500,
    checkpoint_every=500,
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
