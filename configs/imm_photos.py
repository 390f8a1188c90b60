"""IMM, small, on your own photographs; CPU is enough.

Paper: Jakab, Gupta et al., Unsupervised Learning of Object Landmarks through Conditional Image
Generation, NeurIPS 2018. One warp of an image is drawn from its own landmarks and the features of
another warp.
Smaller than imm_celeba.py: images of 64 pixels, and narrow networks on maps of 16, trained with
Muon. Warps are similarities, not splines. Landmarks start apart. The perceptual loss uses
ResNet-18. The softmax is over the whole map, and the two warps are independent.
Expects data/photos, with the subject in the middle of each image; name another folder with
--cfg-options data.train.root=PATH. _base_/photos.py has the data, the scoring, and further
differences from the paper.
Hardware: one CPU core for about five minutes. It downloads ResNet-18 once (47 MB, Apache-2.0).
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
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.02),
    rasterizer=dict(
        type="rasterizers/gaussian", image_size=_base_.image_size, stride=4, kernel="exponential"
    ),
    appearance_encoder=dict(type="encoders/imm", width=4),
    decoder=dict(type="decoders/coarse", pose_channels=num_landmarks, appearance_channels=32),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        taps=("input", "layer1", "layer2"),
    ),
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
    ]
)
train = dict(iterations=1800, lr_factors=((0, 0.04), (90, 1.0), (720, 1.0), (1800, 0.01)))
