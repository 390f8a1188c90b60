"""Pre-training of the skeleton regressor for keypointgan_worm (KeypointGAN, supplement F.2).

Expects data/worm, as keypointgan_worm.py says. Two minutes on a CPU.
"""

image_size = 64
num_landmarks = 7
regressor_width = 8
edges = ((0, 1), (1, 2), (2, 3), (3, 4), (4, 5), (5, 6))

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
    prior=dict(type="datasets/poses", source="data/worm/poses.csv", size=(128, 128)),
)
train = dict(
    iterations=1500,
    batch_size=32,
    lr=2e-3,
    lr_factors=((750, 1.0), (1500, 0.05)),
    clip=1.0,
    amp=True,
    checkpoint_every=200,
)
