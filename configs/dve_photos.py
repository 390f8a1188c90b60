"""Descriptor vector exchange (DVE), small, on your own photographs; CPU is enough.

Paper: Thewlis et al., Unsupervised Learning of Landmarks by Descriptor Vector Exchange, ICCV 2019.
Each pixel's descriptor must find that pixel in a warped view, even after it was exchanged for those
of another image.
Smaller than dve_celeba.py: images of 64 pixels, and narrow networks on maps of 16, trained with
Muon. Warps are similarities, not splines. Descriptors have 16 numbers and a fixed length. Landmarks
are read from them without labels.
Expects data/photos, with the subject in the middle of each image; name another folder with
--cfg-options data.train.root=PATH. _base_/photos.py has the data, the scoring, and further
differences from the paper.
Hardware: one CPU core for about five minutes. It downloads nothing.
"""

_base_ = "_base_/photos.py"

num_landmarks = 30
width = 32
descriptor = 16
weight_deviation = 0.35  # of the Gaussian that weights the pixels; the image is 2 wide

model = dict(
    type="pipelines/detector",
    encoder=dict(
        type="encoders/coarse", num_landmarks=descriptor, width=width, padding_mode="replicate"
    ),
    bottleneck=dict(
        type="bottlenecks/references",
        num_landmarks=num_landmarks,
        in_channels=descriptor,
        scale=4.0,
    ),
)
losses = dict(
    exchange=dict(type="losses/vector_exchange", stride=2),
)
data = dict(
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(type="transforms/center_weight", deviation=weight_deviation),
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
train = dict(iterations=4400, lr_factors=((0, 0.04), (220, 1.0), (1760, 1.0), (4400, 0.01)))
