"""Factorized pose, appearance and background, small, on cropped photographs; CPU is enough.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020. The pose comes from an image with changed colours; appearance and
background come from another warp of it. For the ablation without a mask, set
model.compositor.use_mask=False.
Smaller than factorized_celeba.py: images of 64 pixels, and narrow networks on maps of 16, trained
with Muon. Warps are similarities, not splines. Landmarks start apart. The perceptual loss uses
ResNet-18. Each of its terms is divided by its running mean. The target is warped too. The
appearance is pooled from the detector's features.
Expects data/photos, with the subject in the middle of each image; name another folder with
--cfg-options data.train.root=PATH. _base_/photos.py has the data, the scoring, and further
differences from the paper.
For photographs that are not cropped alike, take factorized_photos.py.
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
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.01),
    rasterizer=dict(
        type="rasterizers/gaussian", image_size=_base_.image_size, stride=4, kernel="exponential"
    ),
    appearance_encoder=dict(
        type="encoders/landmark_features", features=width, out_channels=16, sharpness=1.0
    ),
    decoder=dict(type="decoders/coarse", pose_channels=num_landmarks, appearance_channels=16),
    compositor=dict(type="compositors/coarse", num_landmarks=num_landmarks, use_mask=True),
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
        dict(type="transforms/color_jitter", hue=0.05),
    ]
)
train = dict(iterations=1500, lr_factors=((0, 0.04), (75, 1.0), (600, 1.0), (1500, 0.01)))
