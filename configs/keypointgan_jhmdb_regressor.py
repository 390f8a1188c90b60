"""Pre-training of the skeleton regressor for keypointgan_jhmdb (KeypointGAN, supplement F.2).

Expects data/jhmdb/poses.csv, as keypointgan_jhmdb.py says. Two minutes on one core.
"""

image_size = 64
num_landmarks = 15
regressor_width = 8
edges = (
    *((13, 12), (13, 0), (0, 2), (2, 4), (13, 1), (1, 3), (3, 5)),
    *((13, 14), (14, 6), (6, 8), (8, 10), (14, 7), (7, 9), (9, 11)),
)
flip_pairs = ((0, 1), (2, 3), (4, 5), (6, 7), (8, 9), (10, 11))

model = dict(
    type="pipelines/pose_autoencoder",
    rasterizer=dict(type="rasterizers/skeleton", edges=edges, image_size=image_size),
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
)
losses = dict(points=dict(type="losses/prior_points"))
data = dict(
    prior=dict(
        type="datasets/poses",
        source="data/jhmdb/poses.csv",
        size=(256, 256),
        midpoints=(("neck", 0, 1), ("pelvis", 6, 7)),
        flip_pairs=flip_pairs,
        facing_camera=True,
    ),
)
train = dict(
    iterations=1200,
    batch_size=16,
    lr=2e-3,
    lr_factors=((600, 1.0), (1200, 0.05)),
    clip=1.0,
    amp=True,
    checkpoint_every=400,
)
