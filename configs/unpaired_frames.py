"""Named keypoints in unlabelled images, from the poses of other images; CPU is enough.

No paper. discovery_frames.py, which is trained first if missing, finds landmarks. A shape model of
the poses names them, and a new head on DINOv2's features learns the result. The poses need no
images and no placement, but must show the same views as the images.
Expects data/video, as discovery_frames.py does, and data/poses: a prepared set, or any file of
labels that data.prior.source names. Set num_keypoints to the number of its keypoints; more
landmarks, such as num_landmarks=40, name them better. It is scored as discovery_frames.py is.
"""

image_size = 224
num_landmarks = 16  # that are discovered
num_keypoints = 4

model = dict(
    type="pipelines/distillation",
    encoder=dict(
        type="encoders/fusion",
        backbone=dict(type="encoders/pretrained"),
        num_landmarks=num_keypoints,
    ),
    bottleneck=dict(type="bottlenecks/gaussian"),
    input_size=image_size,
    prior=dict(
        type="priors/shape_model",
        num_landmarks=num_landmarks,
        num_keypoints=num_keypoints,
    ),
    teacher=dict(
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
        decoder=dict(
            type="decoders/features", num_landmarks=num_landmarks, appearance_channels=128
        ),
    ),
)
losses = dict(distillation=dict(type="losses/distillation"))
data = dict(
    train=dict(type="datasets/frames", root="data/video", image_size=image_size, pair="same"),
    train_size=2000,
    prior=dict(type="datasets/poses", source="data/poses", fit="box"),
    views=3,
    fit=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        pair="same",
        half="first",
        labelled_only=True,
    ),
    test=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        pair="same",
        half="second",
        labelled_only=True,
    ),
    optional=("fit", "test"),
    transforms=[
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=15.0, scale=0.2, shift=0.2),
        ),
        dict(
            type="transforms/color_jitter", brightness=0.3, contrast=0.3, saturation=0.2, hue=0.04
        ),
    ],
)
train = dict(
    init=dict(teacher="discovery_frames:pipeline"),
    iterations=800,
    batch_size=6,
    lr=0.004,
    muon=4.0,
    betas=(0.9, 0.99),
    amp=True,
    lr_factors=((0, 0.04), (32, 1.0), (240, 1.0), (800, 0.01)),
)
evaluate = dict(metrics=dict(named=dict(type="metrics/keypoint_error")))
