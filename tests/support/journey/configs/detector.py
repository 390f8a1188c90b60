"""A config of one's own, which leaves the number of landmarks out of its encoder."""

image_size = 32
num_landmarks = 4

model = dict(
    type="pipelines/detector",
    encoder=dict(type="encoders/imm", width=2),
    bottleneck=dict(type="bottlenecks/gaussian"),
)
losses = dict(separation=dict(type="losses/separation"))
data = dict(
    train=dict(type="datasets/frames", root="data/video", image_size=image_size),
    test=dict(type="datasets/frames", root="data/other_video", image_size=image_size),
    optional=("test",),
)
train = dict(iterations=2, batch_size=2, lr=1e-3)
evaluate = dict(metrics=dict(equivariance=dict(type="metrics/equivariance")))
