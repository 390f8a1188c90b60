"""The thin-plate spline motion model on VoxCeleb faces.

Paper: Zhao and Zhang, Thin-Plate Spline Motion Model for Image Animation, CVPR 2022: L1 0.039,
AKD 1.22, AED 0.125 (recalled, not checked; all but L1 need other networks:
metrics/keypoint_distance, metrics/embedding_distance).
Data: keypoint-zoo prepare vox --raw FOLDER makes data/vox from an mp4 or a folder of frames per
video, called <person>#<video>#<start>#<end>.mp4; one item per person.
Iterations: 100 epochs; 100 000, as for the first order motion model, is our choice, and an epoch
1000 of them.
Hardware: a GPU. The official batch of 28 is the total over all GPUs.
VGG19 is torchvision's.
Official checkpoint: keypoint-zoo convert tpsm vox.pth.tar --install tpsm-vox
Text differs: (recalled, no copy at hand) the text divides the motions that dropout leaves by 1 - p,
the code does not; its splines pass near the landmarks, not through them. The official code predicts
the background's motion from epoch 10 on, here from the start.
"""

image_size = 256
sets = 10  # of five landmarks each
width = 64

model = dict(
    type="pipelines/motion_transfer",
    match_features=True,
    encoder=dict(type="encoders/resnet", width=width),
    bottleneck=dict(type="bottlenecks/coordinates", num_landmarks=5 * sets, in_channels=8 * width),
    motion=dict(
        type="motions/thin_plate",
        num_landmarks=5 * sets,
        per_set=5,
        stride=4,
        width=width,
        max_width=1024,
        depth=5,
        variance=0.01,
        masks=4,
        dropout=0.3,
        dropout_start=0.1,
        dropout_warmup=6_667,
        dropout_until=35_000,
        grid="corners",
        align_corners=True,
    ),
    background=dict(
        type="motions/background", encoder=dict(type="encoders/resnet", width=width, in_channels=6)
    ),
    decoder=dict(
        type="decoders/inpainting",
        width=width,
        max_width=512,
        num_down_blocks=3,
        align_corners=True,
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
    moved_features=dict(type="losses/moved_features", weight=10.0),
    background=dict(type="losses/background_cycle", weight=10.0),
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
            grid="corners",
            align_corners=True,
            driving_warp=dict(
                type="warps/tps_l1", affine_sd=0.05, warp_sd=0.005, kernel="r2_log_r2"
            ),
        ),
    ],
    workers=8,
)
train = dict(
    iterations=100_000,
    batch_size=28,
    total_batch_size=28,
    lr=2e-4,
    betas=(0.5, 0.999),
    weight_decay=1e-4,
    clip=10.0,
    clip_largest=True,
    groups=dict(generator=dict(clip=None)),
    sync_batch_norm=True,
    lr_factors=((70_000, 1.0), (70_000, 0.1), (90_000, 0.1), (90_000, 0.01)),
    checkpoint_every=5000,
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), crop="none")
