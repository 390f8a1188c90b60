"""The first order motion model on the factorized landmarks, small, on your own videos; CPU only.

No paper: fomm_puppets.py, which says how it differs from the paper, with the landmarks of
factorized_video.py, which is trained first if missing. Arms and legs have landmarks of their own
here, so they move where FOMM's own detector, with landmarks on the trunk, leaves them behind.
Expects data/video: keypoint-zoo prepare video my.mp4 other.mp4 makes it, cropped to the subject:
animals or people of one kind, seen from about the same side by a still camera. Other videos in
data/other_video are reconstructed from their first frames and scored by L1; without them, nothing
is scored. To make one animal move like another: keypoint-zoo animate.
If left and right must not be confused, remove transforms/flip_pair.
Hardware: a CPU.
The perceptual loss downloads ResNet-18 once (47 MB); to train without it, on random filters:
--cfg-options losses.perceptual.weights=random
"""

image_size = 64
num_landmarks = 16
width = 16
motion_width = 12

model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(
        type="encoders/anchored",
        num_landmarks=num_landmarks,
        encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=width),
    ),
    bottleneck=dict(
        type="bottlenecks/gaussian", covariance="fixed", variance=0.0025, temperature=0.33
    ),
    motion=dict(
        type="motions/dense_motion",
        num_landmarks=num_landmarks,
        stride=2,
        width=motion_width,
        max_width=8 * motion_width,
        depth=4,
        variance=0.005,
        radius=0.25,
        prior_std=0.12,
    ),
    decoder=dict(
        type="decoders/occlusion_aware",
        width=width,
        max_width=4 * width,
        num_down_blocks=1,
        blocks=3,
        blend=True,
    ),
)
losses = dict(
    mask=dict(type="losses/motion_mask", weight=5.0),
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
)
data = dict(
    train=dict(type="datasets/frames", root="data/video", image_size=image_size, scene=True),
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
    ],
)
train = dict(
    init=dict(encoder="factorized_video"),
    groups=dict(detector=dict(lr=1e-4)),
    iterations=1400,
    batch_size=8,
    lr=2e-3,
    betas=(0.5, 0.99),
    amp=True,
    ema=0.99,
    lr_factors=((900, 1.0), (1400, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), max_items=640)
