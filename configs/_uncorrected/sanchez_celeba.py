"""sanchez_celeba of 0.7.0, by which its packages are checked and scored. Do not train it."""

image_size = 128
num_landmarks = 32
width = 256

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/adapted",
        core=dict(
            type="encoders/stacked_hourglass", num_landmarks=num_landmarks, width=width, stride=2
        ),
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.01),
    rasterizer=dict(
        type="rasterizers/gaussian", image_size=image_size, stride=8, kernel="exponential"
    ),
    appearance_encoder=dict(type="encoders/imm", width=32),
    decoder=dict(
        type="decoders/imm", num_landmarks=num_landmarks, width=32, appearance_channels=256
    ),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        weights="torchvision",
        relu=True,
        distance="l1",
        taps=("input", "conv1_2", "conv2_2", "conv3_2", "conv4_2"),
        tap_weights=(10, 10, 10, 10, 10),
    ),
    equivariance=dict(type="losses/equivariance_points", weight=10.0),
)
data = dict(
    train=dict(type="datasets/celeba", root="data/celeba", image_size=image_size),
    fit=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, split="mafl_train"),
    test=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, split="mafl_test"),
    transforms=[
        dict(type="transforms/tps_pair", driving_warp=dict(type="warps/tps_gaussian")),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/tps_offsets")),
    ],
    workers=8,
)
train = dict(
    init={"encoder.core": "hourglass_h36m:encoder"},
    iterations=200_000,
    batch_size=32,
    lr=1e-4,
    clip=1.0,
    checkpoint_every=5000,
)
evaluate = dict(
    metrics=dict(mafl=dict(type="metrics/regression", normaliser="eyes", eyes=(0, 1))),
    crop="gt",
)
