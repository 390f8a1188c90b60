"""The network of keypointgan-faces: KeypointGAN on FairFace's crops, with poses of a 3D face.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, table 3: 8.67 % of the eye distance on 300-W; keypointgan_300w.py has its own networks.
No picture is labelled in training. It keeps the paper's two losses: an image must be rebuilt from
its drawn skeleton, and a critic must take the points for an unpaired pose.
Expects data/fairface, which this command writes before it trains this config:
python tools/zoo/make_entry.py keypointgan-faces RECORDINGS
It downloads DINOv2-small once (88 MB, Apache-2.0). Hardware: one CPU core for a quarter of an hour.
Replaced, as in keypointgan_frames.py:
- The encoder is a small head on frozen features. It gives points, not a skeleton image, and these
  are kept to the poses' principal components in place of a regressor.
- The decoder rebuilds those features instead of pixels, and its appearance is their mean.
- The critic sees coordinates, not a drawing.
Added:
- The points must follow a known warp of the picture, since photographs have no second frame.
- Each point must have one peak, and on average lie where it does in the poses.
"""

image_size = 224
num_landmarks = 68
num_maps = 131  # a map for each point and each edge
root = "data/fairface"
eyes = (36, 45)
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
crops = dict(type="datasets/frames", image_size=image_size, pair="same")

model = dict(
    type="pipelines/feature_reconstruction",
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
        width=64,
        dropout=0.1,
        prototypes=False,
    ),
    bottleneck=dict(
        type="bottlenecks/near_prior", num_landmarks=num_landmarks, spread=3.5, modes=20
    ),
    rasterizer=dict(
        type="rasterizers/limbs", edges=edges, image_size=image_size, map_size=16, sigma=0.07
    ),
    decoder=dict(
        type="decoders/features", num_landmarks=num_maps, appearance_channels=128, width=32
    ),
    prior_rasterizer=dict(type="rasterizers/coordinates"),
    prior=dict(
        type="priors/unpaired_poses",
        image_size=image_size,
        history=0,
        critic=dict(type="critics/coordinates", in_channels=2 * num_landmarks, noise=0.012),
    ),
)
losses = dict(
    features=dict(type="losses/feature_reconstruction", background=1.0, unusual=2.0),
    adversarial=dict(type="losses/adversarial", weight=0.1),
    critic=dict(type="losses/critic"),
    mean=dict(type="losses/prior_mean", weight=60.0),
    concentration=dict(type="losses/concentration", weight=0.001),
    equivariance=dict(type="losses/equivariance_points", weight=8.0),
)
data = dict(
    train=dict(root=root + "/train", **crops),
    train_size=2000,
    views=1,
    prior=dict(type="datasets/poses", source=root + "/poses.csv", size=(200, 200), skeleton="auto"),
    val=dict(root=root + "/val", annotations=root + "/val.csv", labelled_only=True, **crops),
    test=dict(root=root + "/test", annotations=root + "/test.csv", labelled_only=True, **crops),
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(
            type="transforms/second_view",
            driving_warp=dict(
                type="warps/tps_offsets",
                offset_sd=0.03,
                rotation_sd=12.0,
                scale_sd=0.1,
                translation=0.15,
            ),
        ),
    ],
)
train = dict(
    iterations=2200,
    batch_size=16,
    lr=3e-3,
    betas=(0.5, 0.99),
    lr_factors=((0, 0.04), (100, 1.0), (600, 1.0), (2200, 0.01)),
    panels_every=0,
    measure_images=False,
)
evaluate = dict(
    metrics=dict(direct=dict(type="metrics/keypoint_error", normaliser="eyes", eyes=eyes)),
    crop="gt",
)
del crops
