"""mraa_vox of 0.7.0, by which its packages are checked and scored. Do not train it."""

image_size = 256
num_landmarks = 10
width = 32

model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(
        type="encoders/keypoint_hourglass",
        num_landmarks=num_landmarks,
        stride=4,
        width=width,
        max_width=1024,
        depth=5,
        padding=3,
        jacobian=None,
    ),
    bottleneck=dict(type="bottlenecks/gaussian", temperature=0.1),
    motion=dict(
        type="motions/dense_motion",
        num_landmarks=num_landmarks,
        stride=4,
        width=2 * width,
        max_width=1024,
        depth=5,
        variance=0.01,
    ),
    background=dict(
        type="motions/background",
        encoder=dict(type="encoders/resnet", width=2 * width, in_channels=6),
    ),
    decoder=dict(
        type="decoders/occlusion_aware", width=2 * width, max_width=512, num_down_blocks=2, blocks=6
    ),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        weights="torchvision",
        relu=True,
        distance="l1",
        taps=("conv1_1", "conv2_1", "conv3_1", "conv4_1", "conv5_1"),
        tap_weights=(10, 10, 10, 10, 10),
        scales=(1, 0.5, 0.25, 0.125),
    ),
    equivariance=dict(type="losses/equivariance_points", weight=10.0),
    regions=dict(type="losses/equivariance_regions", weight=10.0),
)
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/vox",
        split="train",
        pair="random",
        image_size=image_size,
        id_sampling=True,
    ),
    test=dict(
        type="datasets/frames", root="data/vox", split="test", image_size=image_size, pair="first"
    ),
    transforms=[
        dict(type="transforms/flip_pair"),
        dict(
            type="transforms/color_jitter",
            brightness=0.1,
            contrast=0.1,
            saturation=0.1,
            hue=0.1,
            pair=True,
        ),
        dict(
            type="transforms/second_view",
            padding="reflection",
            driving_warp=dict(type="warps/tps_l1", affine_sd=0.05, warp_sd=0.005),
        ),
    ],
    workers=8,
)
train = dict(
    iterations=100_000,
    batch_size=40,
    lr=2e-4,
    betas=(0.5, 0.999),
    sync_batch_norm=True,
    lr_factors=((60_000, 1.0), (60_000, 0.1), (90_000, 0.1), (90_000, 0.01)),
    checkpoint_every=5000,
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), crop="none")
