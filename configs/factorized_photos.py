"""Factorized pose, appearance and background for your own photographs; CPU is enough.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020. As in factorized-faces, a finder crops the subject, and small networks
draw it from its landmarks, before a background of its own. The subjects need not be centred or
cropped. For the ablation without a mask, set model.compositor.use_mask=False.
Expects data/photos: keypoint-zoo train factorized_photos --data photos. It needs no label or pose.
It downloads DINOv2-small (88 MB) and ResNet-18 (47 MB) once, both under Apache-2.0.
Hardware: one CPU core for about 20 minutes.
Added to the design of factorized-faces, whose subjects all have one pose:
- The finder learns the subject from the photographs.
- The pose encoder is a small head on frozen DINOv2 features, which its landmarks must also explain.
factorized_photos_crops.py starts from random weights, for photographs that are cropped alike.
"""

_base_ = "_base_/whole_photos.py"

image_size = 112
num_landmarks = 16
warp = dict(type="warps/similarity", rotation=15.0, scale=0.12, shift=0.12)

model = dict(
    type="pipelines/heads",
    image_pipeline=dict(
        type="pipelines/reconstruction",
        fit_encoder=True,
        encoder=dict(
            type="encoders/feature_head",
            encoder=dict(type="encoders/pretrained", input_size=196),
            num_landmarks=num_landmarks,
        ),
        bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.01),
        rasterizer=dict(
            type="rasterizers/gaussian",
            image_size=image_size,
            stride=4,
            kernel="exponential",
            scale=2.0,
        ),
        appearance_encoder=dict(type="encoders/landmark_features", features=128, out_channels=16),
        decoder=dict(type="decoders/coarse", pose_channels=num_landmarks, appearance_channels=16),
        feature_decoder=dict(
            type="decoders/features", num_landmarks=num_landmarks, appearance_channels=128
        ),
        compositor=dict(type="compositors/coarse", num_landmarks=num_landmarks, use_mask=True),
    ),
    image_size=image_size,
    instance_detector=_base_.subject_finder,
    predict_thresholds=dict(min_expected_score=0.5),  # below it, the finder has seen no subject
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        taps=("input", "layer1"),
        weight=0.1,
    ),
    features=dict(type="losses/feature_reconstruction"),
    mask=dict(type="losses/foreground_mask", weight=0.1),
    concentration=dict(type="losses/concentration", weight=0.05 / num_landmarks),
)
data = dict(
    train=dict(image_size=image_size),
    fit=dict(image_size=image_size),
    test=dict(image_size=image_size),
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(type="transforms/tps_pair", source_warp=dict(**warp), driving_warp=dict(**warp)),
    ],
)
train = dict(
    iterations=800,
    batch_size=8,
    lr=5e-3,
    betas=(0.9, 0.99),
    lr_factors=((0, 0.04), (80, 1.0), (250, 1.0), (800, 0.01)),
    panels_every=400,
    checkpoint_every=400,
    measure_images=False,  # its finder rejects other pictures
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")), crop="detector")
del _base_.subject_finder, warp
