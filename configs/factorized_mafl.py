"""The factorized model with ten landmarks on MAFL's faces, small and with additions; CPU is enough.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020, table 2: 2.76 % of the eye distance; factorized_celeba.py has its own
networks. The regression that scores the landmarks is the paper's.
Expects aligned CelebA and MAFL in data/celeba, as described in components/datasets/celeba.py; name
another folder with --cfg-options root=PATH. It learns from MAFL's training faces, without labels.
For photographs of your own, take factorized_photos.py.
Hardware: one CPU core for ten minutes. Its losses download ResNet-18 once (47 MB, Apache-2.0).
The networks are about as small as factorized_photos_crops.py's, and start from random weights.
Added to the paper's method:
- The crop is closer, and its centre counts most. Images are mirrored, and the target is warped too.
- Each landmark is sought near an anchor, and must have one peak and follow a further warp.
- Each landmark must lie on a part whose features look alike in all faces.
For another number of landmarks, give as many anchors, or anchors=None for a spiral.
"""

image_size = 64
num_landmarks = 10
width = 32
root = "data/celeba"
face_box = (44, 74, 89, 109)  # half of each side of the files; None for the paper's crop
anchors = (
    *((-0.35, -0.5), (-0.35, -0.17), (-0.35, 0.17), (-0.35, 0.5), (0.0, -0.2)),
    *((0.35, -0.5), (0.35, -0.17), (0.35, 0.17), (0.35, 0.5), (0.0, 0.2)),
)
faces = dict(type="datasets/celeba", root=root, image_size=image_size, face_box=face_box)
resnet = dict(name="resnet18", weights="hf:timm/resnet18.a1_in1k")
spline = dict(
    type="warps/tps_offsets", offset_sd=0.08, rotation_sd=8.0, scale_sd=0.07, translation=0.18
)

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/anchored",
        num_landmarks=num_landmarks,
        anchors=anchors,
        strength=4.0,
        final_strength=4.0,
        encoder=dict(type="encoders/coarse", num_landmarks=num_landmarks, width=width, deep=True),
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.008),
    rasterizer=dict(type="rasterizers/gaussian", image_size=image_size, stride=4),
    appearance_encoder=dict(
        type="encoders/landmark_features", features=width, out_channels=16, sharpness=2.0
    ),
    decoder=dict(type="decoders/coarse", pose_channels=num_landmarks, appearance_channels=16),
    compositor=dict(type="compositors/coarse", num_landmarks=num_landmarks, use_mask=True),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual", taps=("input", "layer1", "layer2"), weight=0.3, **resnet
    ),
    templates=dict(
        type="losses/landmark_templates", num_landmarks=num_landmarks, weight=8.0, **resnet
    ),
    equivariance=dict(
        type="losses/delayed", start=150, loss=dict(type="losses/equivariance_points", weight=6.0)
    ),
    concentration=dict(
        type="losses/delayed", start=150, loss=dict(type="losses/concentration", weight=0.05)
    ),
)
data = dict(
    train=dict(split="mafl_train", **faces),
    fit=dict(split="mafl_train", **faces),
    test=dict(split="mafl_test", **faces),
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(type="transforms/center_weight", deviation=0.5),
        dict(type="transforms/tps_pair", source_warp=dict(**spline), driving_warp=dict(**spline)),
        dict(type="transforms/second_view", driving_warp=dict(**spline)),
        dict(type="transforms/color_jitter", hue=0.05, second_view=True),
    ],
)
train = dict(
    iterations=3000,
    batch_size=8,
    lr=5e-3,
    betas=(0.9, 0.99),
    muon=4.0,
    lr_factors=((0, 0.04), (120, 1.0), (1200, 1.0), (3000, 0.01)),
    panels_every=1000,
    checkpoint_every=1000,
)
evaluate = dict(
    metrics=dict(
        mafl=dict(type="metrics/regression", normaliser="eyes", origin="corner", eyes=(0, 1))
    ),
    crop="gt",
)
del faces, resnet, spline
