"""The plugin's pipeline that forecasts frames."""

image_size = 32
num_landmarks = 4

model = dict(
    type="pipelines/journey/fading",
    encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=4, levels=1),
    bottleneck=dict(type="bottlenecks/gaussian"),
)
losses = dict(frames=dict(type="losses/frames"))
data = dict(
    train=dict(
        type="datasets/clips",
        length=4,
        frame_dataset=dict(type="datasets/frames", root="data/video", image_size=image_size),
    ),
    test=dict(
        type="datasets/clips",
        length=4,
        frame_dataset=dict(type="datasets/frames", root="data/other_video", image_size=image_size),
    ),
    optional=("test",),
)
train = dict(iterations=2, batch_size=2, lr=1e-3)
evaluate = dict(metrics=dict(psnr=dict(type="metrics/psnr")))
