"""Zhang et al.'s structural landmarks on Simplified Human3.6M, with optical flow.

Paper: Zhang et al., Unsupervised Discovery of Object Landmarks as Structural Representations, CVPR
2018: 4.91 % of the image side over 32 joints, as the factorized paper quotes it; KeypointGAN's
table 1 has 4.14 %.
Data: human_images.tar.gz of github.com/YutingZhang/lmdis-rep, unpacked to data/simple_h36m, black
where the background was. Flow between adjacent frames is estimated by OpenCV while training.
The official settings for people were not at hand: those of faces (zhang_celeba.py), 16 landmarks,
and our weights for flow and for the reward where it is strong. The appearance comes from the other
frame of a pair.
Hardware: one GPU; 300 000 iterations are our choice.
Text differs: as listed in zhang_celeba.py.
"""

image_size = 128
num_landmarks = 16
width = 32

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/zhang", num_landmarks=num_landmarks, width=width),
    bottleneck=dict(type="bottlenecks/channel_softmax", num_landmarks=num_landmarks),
    rasterizer=dict(type="rasterizers/shares", image_size=image_size),
    appearance_encoder=dict(
        type="encoders/region_appearance", num_landmarks=num_landmarks, width=width
    ),
    decoder=dict(type="decoders/zhang", num_landmarks=num_landmarks, width=width),
)
losses = dict(
    likelihood=dict(type="losses/likelihood", weight=0.1, milestones=(100_000, 200_000)),
    concentration=dict(type="losses/concentration", weight=100.0),
    separation=dict(type="losses/separation", weight=20.0, bandwidth=0.12),
    equivariance=dict(
        type="losses/equivariance_points", weight=20_000 * num_landmarks, distance="l2"
    ),
    flow=dict(type="losses/flow_points", weight=2_000.0, warmup=5000),
    strength=dict(type="losses/flow_strength", weight=100.0),
)
data = dict(
    train=dict(
        type="datasets/flow_pairs",
        gaps=(1,),
        flow="dis",
        frame_dataset=dict(
            type="datasets/simple_h36m",
            root="data/simple_h36m",
            image_size=image_size,
            role="all",
            sample_window=(0, 0),
            sampling="frame",
        ),
    ),
    fit=dict(
        type="datasets/simple_h36m",
        root="data/simple_h36m",
        image_size=image_size,
        role="all",
        sample_window=(0, 0),
        sampling="frame",
    ),
    test=dict(
        type="datasets/simple_h36m", root="data/simple_h36m", image_size=image_size, split="test"
    ),
    transforms=[
        dict(
            type="transforms/color_jitter",
            brightness=0.25,
            contrast=0.5,
            saturation=0.0,
            hue=0.0,
            pair=True,
        ),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/tps_offsets")),
    ],
    workers=8,
)
train = dict(
    iterations=300_000,
    batch_size=16,
    total_batch_size=16,
    lr=1e-3,
    weight_decay=1e-6,
    checkpoint_every=5000,
    lr_factors=((100_000, 1.0), (100_000, 0.1), (200_000, 0.1), (200_000, 0.01)),
)
evaluate = dict(
    metrics=dict(regression=dict(type="metrics/regression")),
    crop="gt",
)
