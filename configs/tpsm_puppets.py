"""The thin-plate spline motion model, small, on generated puppets; no download.

Paper: Zhao and Zhang, Thin-Plate Spline Motion Model for Image Animation, CVPR 2022. It has no
results on puppets. About ten minutes on 2 CPU cores; tpsm_taichi.py has the published size.
Unlike the paper, so that a run this short shows something: half-pixel coordinates, motion at half
the image's size, nearby frames as pairs, a still background, an L1 loss on the moved source, random
filters in the perceptual loss, and a higher, decaying learning rate.
"""

image_size = 64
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
        stride=2,
        width=width,
        max_width=8 * width,
        depth=4,
        variance=0.01,
        masks=3,
        dropout=0.3,
        dropout_until=600,
    ),
    decoder=dict(type="decoders/inpainting", width=16, max_width=64, num_down_blocks=2),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        weights="random",
        width=16,
        relu=True,
        distance="l1",
        taps=("input", "conv1_1", "conv2_1", "conv3_1"),
        tap_weights=(10, 10, 10, 10),
        scales=(1, 0.5, 0.25),
    ),
    deformed=dict(type="losses/pixel", output_key="deformed", weight=10.0),
    equivariance=dict(type="losses/equivariance_points", weight=10.0),
    moved_features=dict(type="losses/moved_features", weight=1.0),
)
data = dict(
    train=dict(type="datasets/puppets", split="train", pair_range=(1, 8), image_size=image_size),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(
        type="datasets/first_source",
        frame_dataset=dict(type="datasets/puppets", split="test", clips=32, image_size=image_size),
    ),
    transforms=[
        dict(
            type="transforms/second_view",
            padding="reflection",
            driving_warp=dict(type="warps/tps_l1", kernel="r2_log_r2"),
        ),
    ],
)
train = dict(
    iterations=1100,
    batch_size=8,
    lr=1e-3,
    betas=(0.5, 0.999),
    amp=True,
    ema=0.99,
    lr_factors=((750, 1.0), (1100, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(
        l1=dict(type="metrics/l1"),
        regression=dict(type="metrics/regression"),
        jitter=dict(type="metrics/jitter"),
    ),
    fit_items=1000,
)
