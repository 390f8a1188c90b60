"""A small U-Net that learns the landmarks of discovery_frames.py; it needs no backbone.

No paper. discovery_frames.py is trained first if missing; keypoint-zoo distill runs this config
on photographs, with any teacher. Expects data/video and, for a score beside the teacher's,
data/labelled, as discovery_frames.py does. Hardware: a CPU.
"""

image_size = 224  # the teacher's
input_size = 112  # the student's, a multiple of 16
num_landmarks = 16
width = 16
rotation = 15  # degrees by which images are rotated to either side in training

model = dict(
    type="pipelines/distillation",
    encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=width),
    bottleneck=dict(type="bottlenecks/gaussian"),
    input_size=input_size,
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
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=rotation, scale=0.15, shift=0.12),
        ),
        dict(
            type="transforms/color_jitter", brightness=0.3, contrast=0.3, saturation=0.4, hue=0.04
        ),
    ],
)
train = dict(
    init=dict(teacher="discovery_frames:pipeline"),
    iterations=3000,
    batch_size=8,
    lr=0.01,
    muon=2.0,
    betas=(0.9, 0.99),
    amp=True,
    clip=1.0,
    lr_factors=((0, 0.02), (50, 1.0), (900, 1.0), (3000, 0.01)),
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
