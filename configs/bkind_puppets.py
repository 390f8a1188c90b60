"""BKinD, small, on generated puppets; no download.

Paper: Sun et al., Self-Supervised Keypoint Discovery in Behavioral Videos, CVPR 2022. It has no
results on puppets, and none have been measured here. About ten minutes on 2 CPU cores, estimated
from single steps; bkind_calms21.py has the published size.
The model reconstructs where two frames differ, so only moving objects get landmarks.
Unlike the paper: a small backbone and random filters in the loss, since nothing is downloaded,
half-pixel coordinates.
"""

image_size = 64
num_landmarks = 10
width = 16
curriculum = 300

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/timm_pyramid",
        num_landmarks=num_landmarks,
        name="mobilenetv3_small_050",
        weights="random",
        width=4 * width,
    ),
    bottleneck=dict(type="bottlenecks/gaussian"),
    rasterizer=dict(type="rasterizers/gaussian_pyramid", image_size=image_size),
    appearance_encoder=dict(type="encoders/pose_features"),
    decoder=dict(
        type="decoders/pose_pyramid",
        num_landmarks=num_landmarks,
        appearance_channels=288,
        widths=(8 * width, 4 * width, 4 * width, 2 * width, width),
    ),
)
losses = dict(
    features=dict(
        type="losses/balanced_features",
        weights="random",
        width=16,
        taps=("input", "conv1_2", "conv2_2", "conv3_2"),
        layer_scales=(0.8, 2.0, 1.2, 2.0),
    ),
    turned=dict(
        type="losses/delayed",
        start=curriculum,
        loss=dict(type="losses/equivariance_maps", size=image_size // 2),
    ),
    separation=dict(
        type="losses/delayed",
        start=curriculum,
        loss=dict(type="losses/separation", weight=4 * 0.05 / num_landmarks**2, bandwidth=0.08),
    ),
)
data = dict(
    train=dict(type="datasets/puppets", split="train", pair_range=(8, 31), image_size=image_size),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(type="datasets/puppets", split="test", clips=64, image_size=image_size),
    transforms=[
        dict(type="transforms/difference_target"),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/quarter_turn")),
    ],
)
train = dict(
    iterations=1300,
    batch_size=8,
    lr=1e-3,
    amp=True,
    ema=0.99,
    clip=1.0,
    lr_factors=((900, 1.0), (1300, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(
        regression=dict(type="metrics/regression"), containment=dict(type="metrics/containment")
    ),
    max_items=640,
    fit_items=1000,
)
