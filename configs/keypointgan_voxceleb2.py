"""KeypointGAN on VoxCeleb2 with MultiPIE faces as prior: first stage of keypointgan_300w.py.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, section 5.2. It reports numbers only after the second stage, keypointgan_300w.py.
Data: keypoint-zoo prepare voxceleb2 --raw FOLDER makes data/voxceleb2, one frame per second; prior
and lines as in keypointgan_multipie_regressor.py, test faces as in keypointgan_300w.py.
Hardware: one GPU; hours and iterations are not published; 400 000 is our choice.
Text differs: as listed in keypointgan_h36m.py.
"""

image_size = 128
num_landmarks = 68
width = 32
critic_width = 64
edges = (
    *((0, 1), (1, 2), (2, 3), (3, 4), (4, 5), (5, 6)),  # jaw
    *((6, 7), (7, 8), (8, 9), (9, 10), (10, 11), (11, 12)),
    *((12, 13), (13, 14), (14, 15), (15, 16)),
    *((17, 18), (18, 19), (19, 20), (20, 21)),  # eyebrow
    *((22, 23), (23, 24), (24, 25), (25, 26)),  # eyebrow
    *((27, 28), (28, 29), (29, 30)),  # bridge of the nose
    *((31, 32), (32, 33), (33, 34), (34, 35)),  # base of the nose
    *((36, 37), (37, 38), (38, 39), (39, 40), (40, 41), (41, 36)),  # eye
    *((42, 43), (43, 44), (44, 45), (45, 46), (46, 47), (47, 42)),  # eye
    *((48, 49), (49, 50), (50, 51), (51, 52), (52, 53), (53, 54)),  # outer lips
    *((54, 55), (55, 56), (56, 57), (57, 58), (58, 59), (59, 48)),
    *((60, 61), (61, 62), (62, 63), (63, 64), (64, 65), (65, 66), (66, 67), (67, 60)),  # inner lips
)

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/image_to_skeleton", width=width),
    bottleneck=dict(
        type="bottlenecks/skeleton_regressor",
        grid="corners",
        encoder=dict(
            type="encoders/stem",
            takes="pose_image",
            width=width,
            norm="instance",
            out_channels=num_landmarks,
        ),
    ),
    isolate_bottleneck=True,
    rasterizer=dict(
        type="rasterizers/skeleton",
        edges=edges,
        image_size=image_size,
        sigma=0.2,
        squared=False,
        grid="corners",
    ),
    appearance_encoder=dict(type="encoders/stem", width=width, out_channels=8 * width),
    decoder=dict(
        type="decoders/conditional",
        width=width,
        appearance_channels=8 * width,
        pose_encoder=dict(
            type="encoders/stem", takes="pose_image", width=width, out_channels=8 * width
        ),
    ),
    prior=dict(
        type="priors/unpaired_poses",
        image_size=image_size,
        history=50,
        critic=dict(type="critics/multiscale_patch", width=critic_width, scales=3),
    ),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        weights="torchvision",
        relu=False,
        weight=10.0,
        taps=("input", "conv1_2", "conv2_2", "conv3_2", "conv4_2", "conv5_2"),
    ),
    adversarial=dict(type="losses/adversarial", weight=10.0),
    critic=dict(type="losses/critic"),
    redraw=dict(type="losses/redraw", weight=0.1),
    points=dict(type="losses/prior_points", weight=0.9),
)
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/voxceleb2",
        split="train",
        image_size=image_size,
        pair_range=(0, 1000),
    ),
    prior=dict(
        type="datasets/poses",
        source="data/multipie",
        split="prior",
        fit="box",
        box_height=(0.4, 0.65),
        box_shift=0.15,
    ),
    test=dict(
        type="datasets/frames",
        root="data/ibug_300w",
        split=("common", "challenging"),
        image_size=image_size,
        pair="same",
    ),
    workers=8,
)
train = dict(
    iterations=400_000,
    batch_size=16,
    total_batch_size=16,
    lr=2e-4,
    betas=(0.5, 0.999),
    clip=1.0,
    checkpoint_every=5000,
    init=dict(bottleneck="keypointgan_multipie_regressor"),
    cudnn_benchmark=True,
)
evaluate = dict(
    metrics=dict(direct=dict(type="metrics/keypoint_error", normaliser="eyes", eyes=(36, 45))),
    crop="gt",
)
