"""Seven points along a worm, learned by KeypointGAN from unlabelled frames and unpaired poses.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020. It has no results on this recording, the sample of WormPose. The poses come from frames 0
to 349, the images from 350 to 699, and the rest is scored; only the baselines read data.fit.
The drawing of a chain does not show which end is the head, so every pose starts at its upper left
end.
Expects data/worm. This command prepares it, trains, and publishes the entry:
python tools/zoo/make_entry.py keypointgan-worm RECORDINGS
"""

image_size = 64
num_landmarks = 7
width = 12
regressor_width = 8
critic_width = 16
edges = ((0, 1), (1, 2), (2, 3), (3, 4), (4, 5), (5, 6))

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
        width=16,
        weight=10.0,
        taps=("input", "conv1_2", "conv2_2", "conv3_2"),
    ),
    adversarial=dict(type="losses/adversarial", weight=10.0),
    critic=dict(type="losses/critic"),
    redraw=dict(type="losses/redraw", weight=0.1),
    points=dict(type="losses/prior_points", weight=0.9),
)
data = dict(
    train=dict(
        type="datasets/frames", root="data/worm/train", image_size=image_size, half="second"
    ),
    prior=dict(type="datasets/poses", source="data/worm/poses.csv", size=(128, 128)),
    fit=dict(
        type="datasets/frames",
        root="data/worm/train",
        annotations="data/worm/train.csv",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/worm/test",
        annotations="data/worm/test.csv",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    # the worm may head anywhere
    transforms=[
        dict(type="transforms/flip_pair"),
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=180.0, scale=0.1, shift=0.1),
        ),
    ],
)
train = dict(
    iterations=800,
    batch_size=8,
    lr=3e-4,
    betas=(0.5, 0.999),
    clip=1.0,
    amp=True,
    ema=0.99,
    lr_factors=((500, 1.0), (800, 0.02)),
    init=dict(bottleneck="keypointgan_worm_regressor"),
    panels_every=300,
    checkpoint_every=250,
)
evaluate = dict(metrics=dict(direct=dict(type="metrics/keypoint_error")))
