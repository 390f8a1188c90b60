"""KeypointGAN on frozen DINOv2 features, for your own clips and unpaired poses; CPU is enough.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, with the idea of Lee et al. that landmarks must move with the optical flow.
Expects data/video: a video, a folder of clips, or a set from keypoint-zoo prepare. And data/poses:
poses of other individuals, in the same view and crop; their images are not needed. For other paths:
--cfg-options data.train.root=CLIPS data.prior.source=poses.csv data.prior.size=640,480
The size is that of the poses' images. Names, sides and limbs come from the poses, and
data.prior.skeleton=FILE names other limbs. With data/labelled, it is also scored; on other
clips than data/video, only if data.test.root names that set.
It downloads DINOv2-small once (88 MB, Apache-2.0), and takes about 15 minutes on a slow core.
Differences from the paper:
- The encoder is a small head on frozen features. It gives points, not a skeleton image, and seeks
  each of them near its usual place in the poses. So there is no regressor to train first.
- Each joint and limb is drawn into a map of its own, and outer limbs go on as hands or feet.
- The decoder rebuilds features instead of pixels. Of the appearance it gets only the source's mean
  feature, so it cannot copy. The source is two frames away, and what changes counts more.
- The critic sees coordinates, not a drawing. A further loss fixes their mean position.
"""

image_size = 224
keypoint_names = "prior"  # which also sets num_landmarks, and the empty edges and flip_pairs
num_landmarks = 7

model = dict(
    type="pipelines/feature_reconstruction",
    pairs=True,
    encoder=dict(
        type="encoders/feature_head",
        encoder=dict(
            type="encoders/pretrained",
            name="vit_small_patch14_dinov2",
            weights="hf:facebook/dinov2-small@ed25f3a31f01632728cabb09d1542f84ab7b0056",
            layers=(7, 9, 11),
            input_size=224,
        ),
        num_landmarks=num_landmarks,
        features=128,
        prototypes=False,
    ),
    bottleneck=dict(type="bottlenecks/near_prior", num_landmarks=num_landmarks),
    rasterizer=dict(
        type="rasterizers/limbs",
        edges=(),
        image_size=image_size,
        map_size=16,  # as many as the backbone has patches
        tip=0.42,
    ),
    decoder=dict(
        type="decoders/features", num_landmarks=num_landmarks, appearance_channels=128, width=32
    ),
    prior_rasterizer=dict(type="rasterizers/coordinates"),
    prior=dict(
        type="priors/unpaired_poses",
        image_size=image_size,
        history=0,
        critic=dict(type="critics/coordinates", in_channels=2 * num_landmarks),
    ),
)
losses = dict(
    features=dict(type="losses/feature_reconstruction", background=1.0, unusual=3.0, changed=3.0),
    adversarial=dict(type="losses/adversarial", weight=0.06),
    critic=dict(type="losses/critic"),
    centre=dict(type="losses/prior_centre", weight=2.0, warmup=300),
    concentration=dict(type="losses/concentration", weight=0.003),
    flow=dict(type="losses/flow_points", squared=False, variance=0.001, warmup=500),
)
data = dict(
    train=dict(
        type="datasets/flow_pairs",
        frame_dataset=dict(type="datasets/frames", root="data/video", image_size=image_size),
        gaps=(2,),
        flow="dis",
        stride=4,
    ),
    train_size=1300,
    views=1,
    prior=dict(type="datasets/poses", source="data/poses", skeleton="auto", mirror=True),
    test=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    optional=("test",),
    transforms=[dict(type="transforms/flip_pair", time=False, flip_pairs=())],
)
train = dict(
    iterations=1000,
    batch_size=16,
    lr=4e-3,
    betas=(0.5, 0.99),
    lr_factors=((0, 0.04), (100, 1.0), (300, 1.0), (1000, 0.01)),
    panels_every=500,
    checkpoint_every=500,
)
evaluate = dict(metrics=dict(direct=dict(type="metrics/keypoint_error")))
