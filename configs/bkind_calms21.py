"""BKinD on the mice of CalMS21.

Paper: Sun et al., Self-Supervised Keypoint Discovery in Behavioral Videos, CVPR 2022. It scores
classifiers of behaviour that read the keypoints, which are not built here.
Data: videos of CalMS21 as clips: keypoint-zoo prepare video VIDEOS --set autocrop=false --size 256
--out data/calms21; there is no reader for its annotations. The official code uses 10 videos.
ResNet50 (timm) and VGG19 (torchvision) start from ImageNet weights, downloaded once.
Hardware: one GPU; 15 epochs of 5 pairs per step officially, 100 000 iterations are our choice.
Official code differs: SGD with momentum, rate 1e-3 (here Adam); three rotated views of every frame
in every step (one, drawn at random, so repulsion, officially summed over four views, has 4 times
the weight on one); frames of a pair in the order of time (either).
Text differs: recalled, no copy at hand: an SSIM map as the target (its factor of contrast and
structure, blurred).
"""

image_size = 256
num_landmarks = 10
width = 64
curriculum = 26_700  # the fifth of 15 epochs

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
        type="datasets/frames", root="data/calms21", image_size=image_size, pair_range=(6, 6)
    ),
    transforms=[
        dict(type="transforms/difference_target"),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/quarter_turn")),
    ],
    workers=8,
)
train = dict(
    iterations=100_000,
    batch_size=5,
    total_batch_size=5,
    lr=1e-4,
    weight_decay=1e-4,
    checkpoint_every=5000,
    cudnn_benchmark=True,
)
