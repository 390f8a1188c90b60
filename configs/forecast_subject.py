"""Forecasts one subject before a still camera, at the size of your clip and in colour; CPU.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020, section 4.3; forecast_kth.py has its own networks. The image model is
factorized_subject.py, which is trained first and says what it expects. Then: keypoint-zoo forecast,
and also animate and swap.
Expects data/video, with clips of at least 30 frames. Of other videos in data/other_video, 10 frames
are shown and the 20 that follow are scored; without them, nothing is scored.
Hardware: one CPU core for 30 minutes, with the image model.
Text differs: see factorized_subject.py. The LSTM sees poses and velocities relative to the body,
and predicts 20 frames at once; it learns from mirrored, scaled, shifted and retimed landmarks. The
background comes from all 10 frames.
Without the factorization: --cfg-options model.context_background=False
model.image_pipeline.compositor=None model.image_pipeline.decoder.opacity=False
"""

image_size = 128
num_landmarks = 20
width = 16
context = 10
steps = 20

model = dict(
    type="pipelines/forecast",
    image_pipeline=dict(
        type="pipelines/motion_transfer",
        working_size=image_size,
        joint=True,
        encoder=dict(
            type="encoders/light_unet", num_landmarks=num_landmarks + 1, width=width, levels=4
        ),
        bottleneck=dict(type="bottlenecks/regions", shadow=True),
        motion=dict(type="motions/regions"),
        decoder=dict(type="decoders/regions", num_landmarks=num_landmarks, width=width),
        rasterizer=dict(type="rasterizers/silhouette"),
        compositor=dict(type="compositors/inpaint", margin=1, texture=True),
    ),
    predictor=dict(type="predictors/relative_lstm", num_landmarks=num_landmarks, horizon=steps),
    train_context=context,
    steps=steps,
    mirror=True,
    tempo=0.3,
    context_background=True,
)
losses = dict(state=dict(type="losses/scored_state", steps=steps))
data = dict(
    train=dict(
        type="datasets/clips",
        length=context + steps,
        frame_dataset=dict(type="datasets/frames", root="data/video", image_size=image_size),
    ),
    test=dict(
        type="datasets/clips",
        length=context + steps,
        frame_dataset=dict(type="datasets/frames", root="data/other_video", image_size=image_size),
    ),
    optional=("test",),
    transforms=[dict(type="transforms/move_states", context=context)],
)
train = dict(
    init=dict(image_pipeline="factorized_subject:pipeline"),
    iterations=6500,
    batch_size=32,
    lr=3e-3,
    clip=1.0,
    lr_factors=((0, 0.05), (20, 1.0), (2600, 1.0), (6500, 0.02)),
    panels_every=3250,
)
evaluate = dict(
    metrics=dict(psnr=dict(type="metrics/psnr"), ssim=dict(type="metrics/ssim")), batch_size=8
)
