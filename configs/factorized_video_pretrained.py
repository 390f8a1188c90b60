"""factorized_video.py on the landmarks of discovery_frames.py, with a perceptual loss; CPU only.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020; it has no such row. The pose encoder is a head on frozen DINOv2
features. It starts from discovery_frames.py, which is trained first if missing, and keeps learning.
Expects data/video and, for a score, data/labelled, as factorized_video.py does: a still camera.
It downloads DINOv2-small (88 MB) and ResNet-18 (47 MB) once; both are Apache-2.0.
"""

image_size = 96
num_landmarks = 16
width = 16

model = dict(
    type="pipelines/reconstruction",
    symmetric_pairs=True,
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
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.0025),
    rasterizer=dict(
        type="rasterizers/gaussian",
        image_size=image_size,
        stride=2,
        kernel="exponential",
        scale=2.0,
    ),
    appearance_encoder=dict(type="encoders/landmark_features", features=128, out_channels=16),
    decoder=dict(
        type="decoders/light_unet", num_landmarks=num_landmarks, appearance_channels=16, width=width
    ),
    compositor=dict(type="compositors/opacity", num_landmarks=num_landmarks),
)
losses = dict(
    layers=dict(type="losses/layers"),
    on_moving=dict(type="losses/on_moving"),
    perceptual=dict(
        type="losses/perceptual",
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        feature_scale=0.2,
        distance="l1",
        taps=("layer0", "layer1"),
        tap_weights=(0.5, 0.5),
    ),
)
data = dict(
    train=dict(type="datasets/frames", root="data/video", image_size=image_size, scene=True),
    train_size=400,
    views=3,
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
    transforms=[dict(type="transforms/both_ways")],
)
train = dict(
    init=dict(encoder="discovery_frames"),
    iterations=800,
    batch_size=4,
    lr=3e-3,
    betas=(0.9, 0.99),
    amp=True,
    clip=1.0,
    lr_factors=((0, 0.05), (100, 1.0), (400, 1.0), (800, 0.02)),
    panels_every=400,
    checkpoint_every=400,
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
