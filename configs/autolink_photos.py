"""AutoLink, small, on your own photographs; CPU is enough.

Paper: He, Wandt and Rhodin, AutoLink: Self-supervised Learning of Human Skeletons and Object
Outlines by Linking Keypoints, NeurIPS 2022. An image is completed from a fifth of its patches and a
learned graph of lines between its landmarks.
Smaller than autolink_celeba.py: images of 64 pixels, and narrow networks on maps of 16, trained
with Muon. Landmarks start apart. Images are also rotated, scaled and shifted. The decoder gets one
colour per patch. Lines are thicker, and their strengths learn more slowly. The perceptual loss uses
ResNet-18 and squared differences.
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
    bottleneck=dict(type="bottlenecks/gaussian"),
    rasterizer=dict(
        type="rasterizers/edge_graph",
        num_landmarks=num_landmarks,
        image_size=_base_.image_size,
        stride=4,
        thickness=0.01,
        rate=5.0,
    ),
    appearance_encoder=dict(type="encoders/faded_image"),
    decoder=dict(type="decoders/coarse", pose_channels=1, appearance_channels=3, width=width),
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
            driving_warp=dict(type="warps/similarity", rotation=20.0, scale=0.15, shift=0.15),
        ),
        dict(type="transforms/mask_patches", input_key="driving", cells=16, mask_ratio=0.8),
    ]
)
train = dict(iterations=2100, lr_factors=((0, 0.04), (105, 1.0), (840, 1.0), (2100, 0.01)))
