"""KeypointGAN for your own photographs and the poses of other individuals; CPU is enough.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020. This is the design of keypointgan-faces, and keypointgan_faces_crops.py lists what
differs from the paper. The subjects need not be centred or cropped, and may face either way.
Expects data/photos and data/poses: keypoint-zoo train keypointgan_photos --data photos --poses
poses.csv. The names, sides and limbs come from the poses, whose own pictures are not needed.
It downloads DINOv2-small once (88 MB, Apache-2.0). Hardware: one CPU core for about ten minutes.
Added to that design:
- A finder learns the subject from the photographs, and crops it.
- Each point starts on the features where the poses that fit a picture's outline have it.
"""

_base_ = "_base_/whole_photos.py"

keypoint_names = "prior"  # which also sets num_landmarks, and the empty edges and flip_pairs
num_landmarks = 7

model = dict(
    type="pipelines/heads",
    image_pipeline=dict(
        type="pipelines/feature_reconstruction",
        encoder=dict(
            type="encoders/feature_head",
            encoder=dict(type="encoders/pretrained"),
            num_landmarks=num_landmarks,
            dropout=0.1,
            matches_poses=True,
        ),
        bottleneck=dict(type="bottlenecks/near_prior", num_landmarks=num_landmarks, spread=2.0),
        rasterizer=dict(
            type="rasterizers/limbs", edges=(), image_size=_base_.image_size, map_size=16, sigma=0.1
        ),
        decoder=dict(
            type="decoders/features", num_landmarks=num_landmarks, appearance_channels=128, width=32
        ),
        prior_rasterizer=dict(type="rasterizers/coordinates"),
        prior=dict(
            type="priors/unpaired_poses",
            image_size=_base_.image_size,
            history=0,
            critic=dict(type="critics/coordinates", in_channels=2 * num_landmarks, noise=0.04),
        ),
    ),
    image_size=_base_.image_size,
    motion=dict(type="motions/landmark_spline"),
    instance_detector=_base_.subject_finder,
    predict_thresholds=dict(min_expected_score=0.5),  # below it, the finder has seen no subject
)
losses = dict(
    features=dict(type="losses/feature_reconstruction", background=1.0, unusual=2.0),
    adversarial=dict(type="losses/adversarial", weight=0.1),
    critic=dict(type="losses/critic"),
    centre=dict(type="losses/prior_centre", weight=2.0),
    concentration=dict(type="losses/concentration", weight=0.001),
    equivariance=dict(type="losses/equivariance_points", weight=8.0),
)
data = dict(
    # as large as the subjects are in the finder's crops
    prior=dict(
        type="datasets/poses",
        source="data/poses",
        skeleton="auto",
        mirror=True,
        fit="square",
        box_height=(0.68, 0.8),
        box_shift=0.04,
    ),
    transforms=[
        dict(
            type="transforms/second_view",
            driving_warp=dict(
                type="warps/tps_offsets",
                offset_sd=0.03,
                rotation_sd=12.0,
                scale_sd=0.1,
                translation=0.15,
            ),
        ),
    ],
)
train = dict(
    iterations=1000,
    batch_size=16,
    lr=3e-3,
    betas=(0.5, 0.99),
    lr_factors=((0, 0.04), (100, 1.0), (300, 1.0), (1000, 0.01)),
    panels_every=500,
    checkpoint_every=500,
    measure_images=False,  # its finder rejects other pictures
)
evaluate = dict(metrics=dict(direct=dict(type="metrics/keypoint_error")), crop="detector")
del _base_.subject_finder
