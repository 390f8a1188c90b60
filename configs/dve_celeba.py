"""Descriptor vector exchange (DVE) on CelebA, with the paper's small network.

Paper: Thewlis et al., Unsupervised Learning of Landmarks by Descriptor Vector Exchange, ICCV 2019.
KeypointGAN's table 3 has its scores on 300-W: 5.75 % of the eye distance for this network, 4.65 %
with an hourglass (encoders/stacked_hourglass).
Data: aligned CelebA and MAFL in data/celeba, as described in components/datasets/celeba.py.
Constants are those of the official code (MIT): 64-dimensional descriptors, the root of the
distance, batches of 32 at 1e-3; 100 epochs, rounded. Hardware: one GPU.
Text differs: (recalled, no copy at hand) 50 points for each annotated one are learned from labels
(here 50 points in all, without labels, then the usual linear map).
Code differs: it warps 100 pixels and then crops them to 70 (here the crop comes first, so a sixth
of the second view repeats the border); each view also gets JPEG and lighting noise; it trains
without any of MAFL. Its early revisions warp the second view half as much.
"""

image_size = 70
num_landmarks = 50
descriptor = 64
face = (27, 57, 124, 124)

model = dict(
    type="pipelines/detector",
    encoder=dict(type="encoders/dve", num_landmarks=descriptor),
    bottleneck=dict(
        type="bottlenecks/references",
        num_landmarks=num_landmarks,
        in_channels=descriptor,
        scale=None,
    ),
)
losses = dict(exchange=dict(type="losses/vector_exchange"))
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
            driving_warp=dict(
                type="warps/tps_gaussian",
                rotation_sd=2.5,
                scale_sd=0.05,
                translation_sd=0.05,
                warp_sd=(0.0005, 0.005),
                canvas=100 / 70,
            ),
        ),
        dict(
            type="transforms/second_view",
            driving_warp=dict(
                type="warps/tps_gaussian",
                rotation_sd=5.0,
                scale_sd=0.1,
                translation_sd=0.1,
                warp_sd=(0.001, 0.01),
                canvas=100 / 70,
            ),
        ),
        dict(type="transforms/color_jitter", hue=0.0, second_view=True),
    ],
    workers=8,
)
train = dict(
    iterations=500_000,
    batch_size=32,
    total_batch_size=32,
    lr=1e-3,
    lr_factors=((350_000, 1.0), (350_000, 0.1), (450_000, 0.1), (450_000, 0.01)),
    checkpoint_every=5000,
)
optim_wrapper = dict(
    optimizer=dict(type="Adam", amsgrad=True), paramwise_cfg=dict(bias_lr_mult=0.01)
)
evaluate = dict(
    metrics=dict(mafl=dict(type="metrics/regression", normaliser="eyes", eyes=(0, 1))),
    crop="gt",
)
