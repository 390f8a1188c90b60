"""A detector of people, adapted to faces without annotation, on CelebA.

Paper: Sanchez and Tzimiropoulos, Object landmark discovery through unsupervised adaptation, NeurIPS
2019. Its numbers are not in the papers at hand.
Data: aligned CelebA and MAFL in data/celeba, as described in components/datasets/celeba.py. The
detector is hourglass_h36m.py, which is trained first if missing. VGG16 is torchvision's.
Constants are those of the official code. Hardware: one GPU.
Code differs: it turns a face by at most 40 degrees and then crops it around its own five points
(here the crop is that of a typical face and comes first, so corners repeat the border); its
detector is one hourglass with maps of 32 pixels (eight, and 64); it trains on all of CelebA but
MAFL's test set. The encoders and the decoder list their own differences.
Text differs: (recalled, no copy at hand) the detector learned MPII's people (here Human3.6M's).
"""

image_size = 128
num_landmarks = 10
core_landmarks = 32  # the joints of hourglass_h36m.py
width = 256
face = (41, 83, 96, 96)  # the five points, and 0.7 of their extent on each side

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/adapted",
        core=dict(
            type="encoders/stacked_hourglass", num_landmarks=core_landmarks, width=width, stride=2
        ),
        core_maps=core_landmarks,
        num_maps=num_landmarks,
    ),
    bottleneck=dict(
        type="bottlenecks/gaussian", temperature=0.1, covariance="fixed", variance=0.5 / 16**2
    ),
    rasterizer=dict(
        type="rasterizers/gaussian", image_size=image_size, stride=4, kernel="exponential"
    ),
    appearance_encoder=dict(type="encoders/sanchez", width=32),
    decoder=dict(
        type="decoders/sanchez", num_landmarks=num_landmarks, width=32, appearance_channels=128
    ),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        weights="torchvision",
        backbone="vgg16",
        input_range="unit",
        relu=True,
        distance="l2",
        taps=("input", "conv1_2", "conv2_2", "conv3_3", "conv4_3"),
        tap_weights=(1, 1, 1, 1, 1),
    ),
    # not in the official code; it is zero unless you add transforms/second_view
    equivariance=dict(type="losses/equivariance_points", weight=10.0, optional=True),
)
data = dict(
    train=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, face_box=face),
    fit=dict(
        type="datasets/celeba",
        root="data/celeba",
        image_size=image_size,
        face_box=face,
        split="mafl_train",
    ),
    test=dict(
        type="datasets/celeba",
        root="data/celeba",
        image_size=image_size,
        face_box=face,
        split="mafl_test",
    ),
    transforms=[
        dict(
            type="transforms/tps_pair",
            source_warp=dict(
                type="warps/tps_gaussian",
                rotation_sd=15.0,
                scale_sd=0.033,
                translation_sd=0.0,
                warp_sd=(0.0, 0.0),
            ),
            driving_warp=dict(
                type="warps/tps_gaussian",
                rotation_sd=30.0,
                scale_sd=0.033,
                translation_sd=0.0,
                warp_sd=(0.0, 0.0),
            ),
        ),
    ],
    workers=8,
)
train = dict(
    init={"encoder.core": "hourglass_h36m:encoder"},
    iterations=200_000,
    batch_size=48,
    total_batch_size=48,
    lr=1e-3,
    lr_factors=((75_000, 1.0), (75_000, 0.1), (150_000, 0.1), (150_000, 0.01)),
    betas=(0.0, 0.9),
    weight_decay=5e-4,
    clip=1.0,
    checkpoint_every=5000,
)
evaluate = dict(
    metrics=dict(mafl=dict(type="metrics/regression", normaliser="eyes", eyes=(0, 1))),
    crop="gt",
)
