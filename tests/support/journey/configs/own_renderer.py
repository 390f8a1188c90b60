"""The plugin's pipeline that draws."""

image_size = 32
num_landmarks = 4

model = dict(
    type="pipelines/journey/spotlight",
    encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=4, levels=1),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed"),
    rasterizer=dict(type="rasterizers/gaussian", image_size=image_size),
)
losses = dict(pixel=dict(type="losses/pixel"), equivariance=dict(type="losses/equivariance_points"))
data = dict(
    train=dict(type="datasets/frames", root="data/video", image_size=image_size),
    test=dict(type="datasets/frames", root="data/other_video", image_size=image_size),
    optional=("test",),
    transforms=[dict(type="transforms/second_view", driving_warp=dict(type="warps/similarity"))],
)
train = dict(iterations=2, batch_size=2, lr=1e-3)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")))
