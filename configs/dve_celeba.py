"""Descriptor vector exchange (DVE) on CelebA, with the paper's small network.

Paper: Thewlis et al., Unsupervised Learning of Landmarks by Descriptor Vector Exchange, ICCV 2019.
KeypointGAN's table 3 has its scores on 300-W: 5.75 % of the eye distance for this network, 4.65 %
with an hourglass (encoders/stacked_hourglass).
Data: aligned CelebA and MAFL in data/celeba, as described in components/datasets/celeba.py.
Constants are those of the official code (MIT): 64-dimensional descriptors, the root of the
distance, batches of 32 at 1e-3; 100 epochs, rounded. Hardware: one GPU.
Text differs: (recalled, no copy at hand) 50 points for each annotated one are learned from labels
(here 50 points in all, without labels, then the usual linear map); convolutions are dilated.
"""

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
