"""Lorenz et al.'s part-based disentangling, small, on your own photographs; CPU is enough.

Paper: Lorenz et al., Unsupervised Part-Based Disentangling of Object Shape and Appearance, CVPR
2019. Each part takes its shape from an image with changed colours and its appearance from another
warp, and must follow a known warp.
Smaller than lorenz_celeba.py: images of 64 pixels, and narrow networks on maps of 16, trained with
Muon. Warps are similarities, not splines. Landmarks start apart. The appearance is pooled from the
detector's features. Parts are drawn narrower and equivariance weighs less, since they otherwise
gather in one place.
Expects data/photos, with the subject in the middle of each image; name another folder with
--cfg-options data.train.root=PATH. _base_/photos.py has the data, the scoring, and further
differences from the paper.
Hardware: one CPU core for about five minutes. It downloads nothing.
"""

_base_ = "_base_/photos.py"

num_landmarks = 30
width = 32
weight_deviation = 0.35  # of the Gaussian that weights the pixels; the image is 2 wide

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/anchored",
        num_landmarks=num_landmarks,
        radius=0.6,
        encoder=dict(type="encoders/coarse", num_landmarks=num_landmarks, width=width),
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fitted", temperature=0.5),
    rasterizer=dict(
        type="rasterizers/gaussian", image_size=_base_.image_size, stride=4, scale=0.05
    ),
    appearance_encoder=dict(
        type="encoders/landmark_features", features=width, out_channels=8, sharpness=1.0
    ),
    decoder=dict(type="decoders/coarse", pose_channels=num_landmarks, appearance_channels=8),
)
losses = dict(
    window=dict(type="losses/part_window", weight=100.0),
    equivariance=dict(type="losses/equivariance", weight=20.0, covariance_weight=1.0),
)
data = dict(
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(type="transforms/center_weight", deviation=weight_deviation),
        dict(
            type="transforms/tps_pair",
            source_warp=dict(type="warps/similarity", rotation=20.0, scale=0.15, shift=0.15),
            driving_warp=dict(type="warps/similarity", rotation=20.0, scale=0.15, shift=0.15),
        ),
        dict(
            type="transforms/second_view",
            driving_warp=dict(type="warps/similarity", rotation=20.0, scale=0.15, shift=0.15),
        ),
        dict(type="transforms/appearance_pair", contrast=0.3, brightness=0.1, hue=0.05),
    ]
)
train = dict(iterations=2400, lr_factors=((0, 0.04), (120, 1.0), (960, 1.0), (2400, 0.01)))
