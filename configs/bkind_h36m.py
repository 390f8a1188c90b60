"""BKinD on Simplified Human3.6M.

Paper: Sun et al., Self-Supervised Keypoint Discovery in Behavioral Videos, CVPR 2022: 2.44 % of the
image side over 32 joints (recalled, not checked).
Data: human_images.tar.gz of github.com/YutingZhang/lmdis-rep, unpacked to data/simple_h36m. Its
crops follow the person, so the background is black here: otherwise it would differ between frames,
too. The official code cuts both frames of a pair out of Human3.6M with one box, and its config has
10 landmarks.
ResNet50 (timm) and VGG19 (torchvision) start from ImageNet weights, downloaded once.
Hardware: one GPU; 30 epochs of 32 pairs per step officially, 200 000 iterations are our choice.
Text differs: as listed in bkind_calms21.py, with the differences of the official code.
"""

image_size = 128
num_landmarks = 16
width = 64
curriculum = 26_700  # the fifth of 30 epochs

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/timm_pyramid",
        num_landmarks=num_landmarks,
        name="resnet50.tv_in1k",
        weights="timm",
        width=4 * width,
    ),
    bottleneck=dict(type="bottlenecks/gaussian", grid="corners"),
    rasterizer=dict(type="rasterizers/gaussian_pyramid", image_size=image_size, grid="corners"),
    appearance_encoder=dict(type="encoders/pose_features"),
    decoder=dict(
        type="decoders/pose_pyramid",
        num_landmarks=num_landmarks,
        appearance_channels=2048,
        widths=(16 * width, 8 * width, 4 * width, 2 * width, width),
    ),
)
losses = dict(
    features=dict(type="losses/balanced_features", weights="torchvision"),
    turned=dict(
        type="losses/delayed",
        start=curriculum,
        loss=dict(type="losses/equivariance_maps", size=image_size // 2, grid="corners"),
    ),
    separation=dict(
        type="losses/delayed",
        start=curriculum,
        loss=dict(type="losses/separation", weight=4 * 0.05 / num_landmarks**2, bandwidth=0.08),
    ),
)
data = dict(
    train=dict(
        type="datasets/simple_h36m",
        root="data/simple_h36m",
        image_size=image_size,
        role="all",
        sample_window=(20, 20),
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
        dict(type="transforms/difference_target"),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/quarter_turn")),
    ],
    workers=8,
)
train = dict(
    iterations=200_000,
    batch_size=32,
    total_batch_size=32,
    lr=1e-4,
    weight_decay=1e-4,
    checkpoint_every=5000,
    cudnn_benchmark=True,
)
evaluate = dict(
    metrics=dict(regression=dict(type="metrics/regression", origin="corner")),
    crop="gt",
)
