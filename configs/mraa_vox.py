"""Motion representations for articulated animation (MRAA) on VoxCeleb faces.

Paper: Siarohin et al., Motion Representations for Articulated Animation, CVPR 2021: L1 0.040,
AKD 1.28, AED 0.133 (recalled, not checked; all but L1 need other networks:
metrics/keypoint_distance, metrics/embedding_distance).
Data: keypoint-zoo prepare vox --raw FOLDER makes data/vox from an mp4 or a folder of frames per
video, called <person>#<video>#<start>#<end>.mp4; one item per person.
Widths, losses, transforms and rates are those of the official config. There is no converter.
Code differs: 100 epochs of 75 pairs per person, in batches of 14 without synchronised batch norm
(here the schedule and the batch of fomm_vox.py); five plain blocks predict the background's motion
(a ResNet). Coordinates are half-pixel ones here.
Its landmarks are regions: landmarks.cov says how each is rotated and stretched. Animation copies
poses or follows them relative to a first frame; the paper's network that separates a region's shape
from its pose is not here.
Hardware: not known; a GPU. VGG19 is torchvision's.
Text differs: (recalled, no copy at hand) it reads a frame from each covariance by a singular value
decomposition; here only the rotation between two covariances is computed
(components/ops/affine.py).
"""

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
        draw_regions=True,
    ),
    background=dict(
        type="motions/background",
        encoder=dict(type="encoders/resnet", width=2 * width, in_channels=6),
    ),
    decoder=dict(
        type="decoders/occlusion_aware",
        width=2 * width,
        max_width=512,
        num_down_blocks=2,
        blocks=6,
        blend=True,
        skips=True,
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
    total_batch_size=40,
    lr=2e-4,
    betas=(0.5, 0.999),
    sync_batch_norm=True,
    lr_factors=((60_000, 1.0), (60_000, 0.1), (90_000, 0.1), (90_000, 0.01)),
    checkpoint_every=5000,
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), crop="none")
