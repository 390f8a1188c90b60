"""Zhang et al.'s structural landmarks, small, on your own photographs; CPU is enough.

Paper: Zhang et al., Unsupervised Discovery of Object Landmarks as Structural Representations, CVPR
2018. An image is drawn from its own landmarks and a short descriptor of each. They must be
concentrated, lie apart, and follow a known warp.
Smaller than zhang_celeba.py: images of 64 pixels, and narrow networks on maps of 16, trained with
Muon. Warps are similarities, not splines. A descriptor has two numbers, pooled from the detector's
features, and landmarks are drawn at one size. Reconstruction has a high weight from the start, and
colours are not jittered.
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
    encoder=dict(type="encoders/coarse", num_landmarks=num_landmarks + 1, width=width),
    bottleneck=dict(type="bottlenecks/channel_softmax", num_landmarks=num_landmarks),
    rasterizer=dict(
        type="rasterizers/shares", image_size=_base_.image_size, stride=4, deviations=(0.08,)
    ),
    appearance_encoder=dict(
        type="encoders/landmark_features", features=width, out_channels=2, sharpness=1.0
    ),
    decoder=dict(type="decoders/coarse", pose_channels=num_landmarks + 1, appearance_channels=2),
)
losses = dict(
    likelihood=dict(type="losses/likelihood", weight=0.1 * (64 / _base_.image_size) ** 2),
    concentration=dict(type="losses/concentration", weight=0.1),
    separation=dict(type="losses/separation", weight=0.02, bandwidth=0.08),
    equivariance=dict(type="losses/equivariance_points", weight=50.0, distance="l2"),
)
data = dict(
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(type="transforms/center_weight", deviation=weight_deviation),
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=20.0, scale=0.15, shift=0.15),
        ),
        dict(
            type="transforms/second_view",
            driving_warp=dict(type="warps/similarity", rotation=20.0, scale=0.15, shift=0.15),
        ),
    ]
)
train = dict(iterations=2200, lr_factors=((0, 0.04), (110, 1.0), (880, 1.0), (2200, 0.01)))
