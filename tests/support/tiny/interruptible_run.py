"""The config of a tiny run that tests stop at chosen places."""

CONFIG = """
model = dict(
    type="pipelines/pose_autoencoder",
    rasterizer=dict(type="rasterizers/skeleton", edges=((0, 1),), image_size=32),
    bottleneck=dict(
        type="bottlenecks/skeleton_regressor",
        encoder=dict(type="encoders/stem", takes="pose_image", width=2, out_channels=15)),
)
losses = dict(points=dict(type="losses/prior_points"))
data = dict(prior=dict(type="datasets/puppets", split="prior", image_size=32, clips=2))
train = dict(
    iterations=5, batch_size=2, lr=1e-3, checkpoint_every=1, log_every=1, timeout=4,
    hooks=[dict(type="hooks/test/mishap", what="none", seconds=0.0)])
plugins = ["mishap_plugin"]
"""
