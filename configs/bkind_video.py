"""BKinD, small, on your own videos; CPU is enough.

Paper: Sun et al., Self-Supervised Keypoint Discovery in Behavioral Videos, CVPR 2022. It has no
results on such videos, and none have been measured here.
Expects data/video: keypoint-zoo prepare video my.mp4 --set autocrop=false makes it; the camera must
stand still, since every difference between two frames is to be explained. For a score,
hand-labelled frames: keypoint-zoo prepare video FRAMES --set annotations=points.csv --set
autocrop=false --out data/labelled. A regressor from landmarks to your points is fitted on the first
half of each clip and scored on the second; without them, nothing is scored.
Unlike the paper: a small backbone that is not pretrained, half-pixel coordinates, and ResNet-18 in
the loss, which is downloaded once (47 MB); to train without it, on random filters:
--cfg-options losses.features.weights=random
Hardware: 2 CPU cores.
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
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        feature_scale=0.15,  # errors of the features about as large as those of the pixels
        taps=("input", "conv1_2", "conv2_2", "conv3_2"),
        layer_scales=(0.8, 2.0, 1.2, 2.0),
        width=16,  # of the VGG that weights="random" or "torchvision" selects instead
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
    train=dict(type="datasets/frames", root="data/video", image_size=image_size),
    fit=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        half="first",
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        half="second",
        labelled_only=True,
        pair="same",
    ),
    optional=("fit", "test"),
    transforms=[
        # the same small warp for both frames avoids memorising a few clips
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(
                type="warps/tps_gaussian",
                rotation_sd=5.0,
                scale_sd=0.05,
                translation_sd=0.05,
                warp_sd=(0.0, 0.0005),
            ),
        ),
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
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
