"""Pre-training of the skeleton regressor for keypointgan_video (KeypointGAN, supplement F.2).

Expects data/poses, as keypointgan_video.py says. A minute on 2 CPU cores.
"""

image_size = 64
keypoint_names = "prior"  # which also sets num_landmarks, and the empty edges
num_landmarks = 4
regressor_width = 8
edges = ()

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
    prior=dict(type="datasets/poses", source="data/poses", skeleton="auto"),
)
train = dict(
    iterations=800,
    batch_size=32,
    lr=2e-3,
    lr_factors=((400, 1.0), (800, 0.05)),
    clip=1.0,
    amp=True,
    checkpoint_every=200,
)
