"""Thewlis et al.'s landmarks from equivariance, small, on your own photographs; CPU is enough.

Paper: Thewlis et al., Unsupervised Learning of Object Landmarks by Factorized Spatial Embeddings,
ICCV 2017. Nothing is drawn: the maps of the landmarks must follow a known warp, and must not
overlap.
Smaller than thewlis_celeba.py: images of 64 pixels, and narrow networks on maps of 16, trained with
Muon. Warps are similarities, not splines. Each view has its own colours. The softmax has a high
temperature, because a map that has shrunk to one pixel no longer learns.
Expects data/photos, with the subject in the middle of each image; name another folder with
--cfg-options data.train.root=PATH. _base_/photos.py has the data, the scoring, and further
differences from the paper.
Hardware: one CPU core for about five minutes. It downloads nothing.
"""

_base_ = "_base_/photos.py"

num_landmarks = 30
width = 32

model = dict(
    type="pipelines/detector",
    encoder=dict(
        type="encoders/coarse", num_landmarks=num_landmarks, width=width, padding_mode="replicate"
    ),
    bottleneck=dict(type="bottlenecks/gaussian", temperature=8.0),
)
losses = dict(
    alignment=dict(type="losses/alignment", weight=100.0),
    diversity=dict(type="losses/diversity", weight=0.3, patch=2, both_views=True),
)
data = dict(
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=20.0, scale=0.15, shift=0.25),
        ),
        dict(
            type="transforms/second_view",
            driving_warp=dict(type="warps/similarity", rotation=20.0, scale=0.15, shift=0.25),
        ),
        dict(type="transforms/color_jitter", hue=0.05, second_view=True),
    ]
)
train = dict(iterations=4200, lr_factors=((0, 0.04), (210, 1.0), (1680, 1.0), (4200, 0.01)))
