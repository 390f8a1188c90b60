"""A pretrained network, adapted without labels, small, on your own photographs; CPU is enough.

Paper: Sanchez and Tzimiropoulos, Object landmark discovery through unsupervised adaptation, NeurIPS
2019. The kernels of a core stay frozen, and one matrix per layer adapts them to IMM's task.
Smaller than sanchez_celeba.py: images of 64 pixels, and narrow networks on maps of 16, trained with
Muon. Landmarks start apart. The perceptual loss uses ResNet-18. The core is not a detector of
people, but the first two stages of ImageNet's ResNet-18, under a few random layers that are adapted
in the same way.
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
        encoder=dict(
            type="encoders/adapted",
            core=dict(
                type="encoders/pretrained_unet",
                num_landmarks=num_landmarks,
                layers=(1, 2),
                widths=(width, 3 * width // 2),
                attention_layers=0,
            ),
        ),
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.01),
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
train = dict(iterations=1200, lr_factors=((0, 0.04), (60, 1.0), (480, 1.0), (1200, 0.01)))
