"""KeypointGAN from random weights, for people who gesture and unpaired poses; CPU is enough.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, with the idea of Lee et al. that landmarks must move with the optical flow.
Expects data/video, as factorized_gestures.py does, and data/poses, as keypointgan_frames.py does.
If the poses have other names for the wrists, give them, as in hands=LWrist,RWrist.
Hardware: one CPU core for about six minutes. Nothing is pretrained, and nothing is downloaded.
Differences from the paper:
- The encoder is that of factorized_gestures.py. It gives points, not a skeleton image, and seeks
  each of them near its usual place in the poses. So there is no regressor to train first.
- Each joint and limb is drawn into a map of its own, and outer limbs go on as hands or feet. The
  image is then drawn in flat colours over its background, and compared pixel by pixel.
- The critic sees coordinates, not a drawing. A further loss fixes their mean position.
- The wrists are drawn to what moves.
"""

image_size = 96  # of a square
keypoint_names = "prior"  # which also sets num_landmarks, and the empty edges and flip_pairs
num_landmarks = 7
hands = ("left_wrist", "right_wrist")
width = 32

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/coarse", num_landmarks=num_landmarks, width=width, deep=True),
    bottleneck=dict(type="bottlenecks/near_prior", num_landmarks=num_landmarks),
    rasterizer=dict(
        type="rasterizers/part_masks",
        num_landmarks=num_landmarks,
        width=width,
        rasterizer=dict(
            type="rasterizers/limbs",
            edges=(),
            image_size=image_size,
            map_size=image_size // 4,
            tip=0.42,
        ),
    ),
    appearance_encoder=dict(type="encoders/part_colors"),
    decoder=dict(type="decoders/part_colors", image_size=image_size, out_channels=4),
    compositor=dict(type="compositors/inpaint", margin=1),
    prior_rasterizer=dict(type="rasterizers/coordinates"),
    prior=dict(
        type="priors/unpaired_poses",
        image_size=image_size,
        history=0,
        critic=dict(type="critics/coordinates", in_channels=2 * num_landmarks),
    ),
)
losses = dict(
    pixel=dict(type="losses/pixel", weight=4.0, pooling=(4,)),
    adversarial=dict(type="losses/adversarial", weight=0.06),
    critic=dict(type="losses/critic"),
    centre=dict(type="losses/prior_centre", weight=2.0, warmup=300),
    flow=dict(type="losses/flow_points", weight=1.5, squared=False, variance=0.001, warmup=300),
    moving=dict(type="losses/mask_likelihood", landmarks=hands, weight=0.03),
    concentration=dict(
        type="losses/delayed", start=200, loss=dict(type="losses/concentration", weight=0.03)
    ),
)
data = dict(
    train=dict(
        type="datasets/flow_pairs",
        frame_dataset=dict(type="datasets/frames", root="data/video", image_size=image_size),
        gaps=(2,),
        flow="dis",
        stride=4,
    ),
    prior=dict(type="datasets/poses", source="data/poses", skeleton="auto", mirror=True),
    test=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    optional=("test",),
    transforms=[
        dict(type="transforms/flow_mask"),
        dict(type="transforms/flip_pair", time=False, flip_pairs=()),
        dict(
            type="transforms/tps_pair",
            source_warp=dict(type="warps/similarity", rotation=8.0, scale=0.18, shift=0.14),
            # smaller, since the critic compares these poses with the prior's
            driving_warp=dict(type="warps/similarity", rotation=5.0, scale=0.12, shift=0.14),
        ),
        dict(type="transforms/recolor"),
    ],
)
train = dict(
    iterations=3000,
    batch_size=8,
    lr=5e-3,
    betas=(0.9, 0.99),
    muon=4.0,
    groups=dict(prior=dict(lr=2e-3, betas=(0.5, 0.99))),
    lr_factors=((0, 0.04), (60, 1.0), (1200, 1.0), (3000, 0.01)),
    panels_every=1000,
    checkpoint_every=1000,
)
evaluate = dict(metrics=dict(direct=dict(type="metrics/keypoint_error")))
