"""dve_celeba of 0.7.0, by which its packages are checked and scored. Do not train it."""

image_size = 128
num_landmarks = 50
descriptor = 64

model = dict(
    type="pipelines/detector",
    encoder=dict(type="encoders/thewlis", num_landmarks=descriptor),
    bottleneck=dict(
        type="bottlenecks/references", num_landmarks=num_landmarks, in_channels=descriptor
    ),
)
losses = dict(exchange=dict(type="losses/vector_exchange"))
data = dict(
    train=dict(type="datasets/celeba", root="data/celeba", image_size=image_size),
    fit=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, split="mafl_train"),
    test=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, split="mafl_test"),
    transforms=[dict(type="transforms/second_view", driving_warp=dict(type="warps/tps_offsets"))],
    workers=8,
)
train = dict(
    iterations=500_000,
    batch_size=32,
    lr=1e-3,
    lr_factors=((350_000, 1.0), (350_000, 0.1), (450_000, 0.1), (450_000, 0.01)),
    checkpoint_every=5000,
)
evaluate = dict(
    metrics=dict(mafl=dict(type="metrics/regression", normaliser="eyes", eyes=(0, 1))),
    crop="gt",
)
