"""Thewlis et al.'s landmarks from equivariance alone on CelebA.

Paper: Thewlis et al., Unsupervised Learning of Object Landmarks by Factorized Spatial Embeddings,
ICCV 2017: 6.32 % of the eye distance on MAFL with 10 landmarks, as the factorized paper quotes it;
recalled, not checked against a copy: 7.95 % with a linear regressor.
Data: aligned CelebA and MAFL in data/celeba, as described in components/datasets/celeba.py.
No official code was published. The widths of the detector and all constants are those of a
re-implementation (github.com/alldbi/Factorized-Spatial-Embeddings); its weights of 1 and 500 are
for distances in cells of the maps, of which the image here is 64 wide. Warps are Zhang et al.'s.
Hardware: one GPU; 100 000 iterations are our choice.
Text differs: (recalled, no copy at hand) maps cover the middle of the image (here all of it); two
views are the image warped once and twice (here the image and one warp).
"""

image_size = 128
num_landmarks = 10

model = dict(
    type="pipelines/detector",
    encoder=dict(type="encoders/thewlis", num_landmarks=num_landmarks),
    bottleneck=dict(type="bottlenecks/gaussian"),
)
losses = dict(
    alignment=dict(type="losses/alignment", weight=(image_size / 4) ** 2),
    diversity=dict(type="losses/diversity", weight=500.0, patch=4, both_views=True),
)
data = dict(
    train=dict(type="datasets/celeba", root="data/celeba", image_size=image_size),
    fit=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, split="mafl_train"),
    test=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, split="mafl_test"),
    transforms=[dict(type="transforms/second_view", driving_warp=dict(type="warps/tps_offsets"))],
    workers=8,
)
train = dict(
    iterations=100_000,
    batch_size=32,
    total_batch_size=32,
    lr=1e-4,
    betas=(0.5, 0.999),
    weight_decay=5e-4,
    checkpoint_every=5000,
)
evaluate = dict(
    metrics=dict(mafl=dict(type="metrics/regression", normaliser="eyes", eyes=(0, 1))),
    crop="gt",
)
