"""The thin-plate spline motion model, small, on your own videos; CPU is enough to try.

Paper: Zhao and Zhang, Thin-Plate Spline Motion Model for Image Animation, CVPR 2022. It has no
results on such videos, and none have been measured here.
Expects data/video: keypoint-zoo prepare video my.mp4 other.mp4 makes it, cropped to the subject:
animals of one kind. The camera may move: the background has a motion of its own. Other videos in
data/other_video are reconstructed from their first frames and scored by L1; without them, nothing
is scored. To make one animal move like another: keypoint-zoo animate. Its landmarks are control
points of splines, not parts of the animal: for the clustering of behaviour take fomm_video.py.
Differs from the paper as listed in tpsm_puppets.py. Hardware: 2 CPU cores or a GPU.
The perceptual loss downloads ResNet-18 once (47 MB); to train without it, on random filters:
--cfg-options losses.perceptual.weights=random
"""

image_size = 128
sets = 6  # of five landmarks each
width = 12

model = dict(
    type="pipelines/motion_transfer",
    match_features=True,
    encoder=dict(type="encoders/resnet", width=2 * width),
    bottleneck=dict(type="bottlenecks/coordinates", num_landmarks=5 * sets, in_channels=16 * width),
    motion=dict(
        type="motions/thin_plate",
        num_landmarks=5 * sets,
        per_set=5,
        stride=4,
        width=width,
        max_width=8 * width,
        depth=4,
        variance=0.01,
        masks=3,
        dropout=0.3,
        dropout_until=600,
    ),
    background=dict(
        type="motions/background", encoder=dict(type="encoders/resnet", width=width, in_channels=6)
    ),
    decoder=dict(type="decoders/inpainting", width=16, max_width=64, num_down_blocks=2),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        feature_scale=0.2,  # errors of the features about as large as those of the pixels
        distance="l1",
        taps=("input", "conv1_1", "conv2_1", "conv3_1"),
        tap_weights=(10, 10, 10, 10),
        scales=(1, 0.5, 0.25),
        # of the VGG that weights="random" or "torchvision" selects instead
        width=16,
        relu=True,
    ),
    deformed=dict(type="losses/pixel", output_key="deformed", weight=10.0),
    equivariance=dict(type="losses/equivariance_points", weight=10.0),
    moved_features=dict(type="losses/moved_features", weight=1.0),
    background=dict(type="losses/background_cycle", weight=1.0),
)
data = dict(
    train=dict(
        type="datasets/frames", root="data/video", pair_range=(1, 16), image_size=image_size
    ),
    test=dict(
        type="datasets/first_source",
        frame_dataset=dict(type="datasets/frames", root="data/other_video", image_size=image_size),
    ),
    optional=("test",),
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
            driving_warp=dict(type="warps/tps_l1", kernel="r2_log_r2"),
        ),
    ],
)
train = dict(
    iterations=1200,
    batch_size=8,
    lr=1e-3,
    betas=(0.5, 0.999),
    amp=True,
    ema=0.99,
    lr_factors=((800, 1.0), (1200, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), max_items=640)
