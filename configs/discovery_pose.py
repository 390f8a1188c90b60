"""Landmarks that follow legs and arms, and their skeleton, without labels; CPU is enough.

No paper has this design; that landmarks should move with the optical flow is from Lee et al.
Points are chosen where the subject bends, and followed through its clips. A small head learns them,
and refines them as discovery_frames.py does. Those that keep their distance form a skeleton.
The head reads frozen features. It downloads DINOv2-small once (88 MB, Apache-2.0).
Expects data/video: a set from keypoint-zoo prepare, a video, or a folder of clips or photographs;
name another with --cfg-options data.train.root=PATH. The subject should span a quarter of the image
or more. At most 480 frames are used. If the masks of a set show a view from above, rotation becomes
180. Set it yourself for photographs, and without masks.
To change the backbone, set both model.encoder.encoder and data.train.encoder.encoder.
For a score, it expects data/labelled, as discovery_frames.py does.
For a fast model without the backbone: keypoint-zoo distill.
"""

image_size = 224
num_landmarks = 24
rotation = 15.0  # degrees by which the second view is rotated to either side

model = dict(
    type="pipelines/pose_discovery",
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
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.01, score="mass"),
    rasterizer=dict(
        type="rasterizers/gaussian",
        image_size=image_size,
        map_size=16,  # as many as the backbone has patches
        kernel="exponential",
        scale=2.0,
    ),
    decoder=dict(type="decoders/features", num_landmarks=num_landmarks, appearance_channels=128),
    num_landmarks=num_landmarks,
)
losses = dict(
    tracks=dict(type="losses/annotated", weight=0.2, deviation=0.06),
    features=dict(type="losses/feature_reconstruction", unusual=3.0),
    equivariance=dict(type="losses/equivariance_points", weight=3.0, optional=True),
)
data = dict(
    train=dict(
        type="datasets/point_tracks",
        frame_dataset=dict(
            type="datasets/frames", root="data/video", image_size=image_size, pair="same"
        ),
        encoder=dict(
            type="encoders/feature_head",
            encoder=dict(type="encoders/pretrained"),  # as the model's, so they share the cache
            num_landmarks=num_landmarks,
        ),
        num_landmarks=num_landmarks,
    ),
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
    iterations=500,
    batch_size=16,
    lr=5e-3,
    lr_factors=((0, 0.04), (50, 1.0), (125, 1.0), (500, 0.01)),
    panels_every=500,
    checkpoint_every=500,
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
