"""A tiny config that trains on poses alone."""

POSE = """
edges = ((0, 1), (1, 2))
model = dict(
    type="pipelines/pose_autoencoder",
    rasterizer=dict(type="rasterizers/skeleton", edges=edges, image_size=16),
    bottleneck=dict(
        type="bottlenecks/skeleton_regressor",
        encoder=dict(type="encoders/stem", takes="pose_image", out_channels=3, width=2)),
)
losses = dict(points=dict(type="losses/prior_points"))
data = dict(
    prior=dict(type="datasets/standin", image_size=16, num_keypoints=3, edges=edges),
    transforms=(dict(type="transforms/color_jitter", hue=0.1),),
)
train = dict(iterations=2, batch_size=2, lr=1e-3, lr_factors=((1, 1.0), (2, 0.5)),
             groups=dict(generator=dict(lr=1e-4, betas=(0.5, 0.9))), hooks=[])
"""
