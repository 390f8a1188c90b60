"""A small KeypointGAN that learns the joints of generated puppets; needs no download and no GPU.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020. It has no results on puppets; the goal here is 0.3 of the error of predicting the mean
pose. keypointgan_h36m.py has the published size.
Unlike the paper, so that a few minutes suffice: the skeleton is kept on the pixels that differ
between the two frames (losses/frame_difference), and convolutions are trained with Muon.
"""

image_size = 64
num_landmarks = 15
width = 16
regressor_width = 8
critic_width = 12
edges = (
    *((0, 1), (1, 2), (1, 3), (3, 5), (5, 7), (1, 4), (4, 6)),
    *((6, 8), (0, 9), (9, 11), (11, 13), (0, 10), (10, 12), (12, 14)),
)
flip_pairs = ((3, 4), (5, 6), (7, 8), (9, 10), (11, 12), (13, 14))

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/image_to_skeleton", width=width),
    bottleneck=dict(
        type="bottlenecks/skeleton_regressor",
        encoder=dict(
            type="encoders/stem",
            takes="pose_image",
            width=regressor_width,
            norm="instance",
            out_channels=num_landmarks,
        ),
    ),
    isolate_bottleneck=True,
    rasterizer=dict(type="rasterizers/skeleton", edges=edges, image_size=image_size),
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
        critic=dict(type="critics/multiscale_patch", width=critic_width, scales=2),
    ),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        weights="random",
        width=8,
        weight=10.0,
        taps=("input", "conv1_2", "conv2_2", "conv3_2"),
    ),
    adversarial=dict(type="losses/adversarial", weight=10.0),
    critic=dict(type="losses/critic"),
    redraw=dict(type="losses/redraw", weight=0.1),
    points=dict(type="losses/prior_points", weight=0.9),
    frame_difference=dict(type="losses/frame_difference", weight=200.0, moving_weight=0.25),
)
data = dict(
    train=dict(type="datasets/puppets", split="train", image_size=image_size),
    prior=dict(type="datasets/puppets", split="prior", image_size=image_size),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(type="datasets/puppets", split="test", clips=64, image_size=image_size),
)
train = dict(
    iterations=480,
    batch_size=4,
    lr=2e-3,
    muon=10.0,
    betas=(0.7, 0.99),
    clip=1.0,
    amp=True,
    ema=0.95,
    lr_factors=((120, 1.0), (480, 0.02)),
    init=dict(bottleneck="keypointgan_puppets_regressor"),
    panels_every=300,
    checkpoint_every=250,
    evaluate_every=300,
)
evaluate = dict(
    metrics=dict(direct=dict(type="metrics/keypoint_error", flip_pairs=flip_pairs)),
    max_items=640,
    fit_items=1000,
)
