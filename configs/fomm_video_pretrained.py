"""The first order motion model on the landmarks of discovery_frames.py; CPU is enough.

Paper: Siarohin et al., First Order Motion Model for Image Animation, NeurIPS 2019; it has no such
row. This is crossbreed_video.py with a head on frozen DINOv2 features as its detector, from
discovery_frames.py, which is trained first if missing. Expects data/video and, for a score,
data/other_video, as crossbreed_video.py does: a still camera.
It downloads DINOv2-small (88 MB) and ResNet-18 (47 MB) once; both are Apache-2.0.
"""

image_size = 96
num_landmarks = 16
width = 16
motion_width = 12

model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(
        type="encoders/feature_head",
        encoder=dict(
            type="encoders/pretrained",
            name="vit_small_patch14_dinov2",
            weights="hf:facebook/dinov2-small@ed25f3a31f01632728cabb09d1542f84ab7b0056",
            layers=(7, 9, 11),
            input_size=224,
        ),
        num_landmarks=num_landmarks,
        features=128,
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.0025),
    motion=dict(
        type="motions/dense_motion",
        num_landmarks=num_landmarks,
        stride=4,
        width=motion_width,
        max_width=8 * motion_width,
        depth=3,
        variance=0.005,
        radius=0.25,
        prior_std=0.12,
    ),
    decoder=dict(
        type="decoders/occlusion_aware",
        width=width,
        max_width=4 * width,
        num_down_blocks=2,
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
        taps=("input", "layer0", "layer1", "layer2"),
        tap_weights=(10, 10, 10, 10),
        scales=(1, 0.5, 0.25),
    ),
    deformed=dict(type="losses/pixel", output_key="deformed", weight=10.0),
)
data = dict(
    train=dict(type="datasets/frames", root="data/video", image_size=image_size, scene=True),
    train_size=400,
    views=3,
    test=dict(
        type="datasets/first_source",
        frame_dataset=dict(type="datasets/frames", root="data/other_video", image_size=image_size),
    ),
    optional=("test",),
)
train = dict(
    init=dict(encoder="discovery_frames"),
    groups=dict(detector=dict(lr=1e-4)),
    iterations=800,
    batch_size=4,
    lr=2e-3,
    betas=(0.5, 0.99),
    amp=True,
    lr_factors=((500, 1.0), (800, 0.02)),
    panels_every=400,
    checkpoint_every=400,
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), max_items=640)
