"""A tiny forecast config, and the config that it starts from."""

ORIGIN = '''"""Tiny factorized model."""
image_size = 32
num_landmarks = 3
model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/unet", num_landmarks=num_landmarks, stem_width=2, widths=(8, 8, 4)),
    bottleneck=dict(type="bottlenecks/gaussian"),
    rasterizer=dict(type="rasterizers/gaussian", image_size=image_size),
    appearance_encoder=dict(type="encoders/part_appearance", num_landmarks=num_landmarks,
                            features=8, out_channels=5, widths=(4,)),
    decoder=dict(type="decoders/spade", num_landmarks=num_landmarks, appearance_channels=5,
                 width=2, hidden=4),
)
losses = dict(
    perceptual=dict(type="losses/perceptual", weights="random", width=4, taps=("input", "conv1_2")))
data = dict(train=dict(type="datasets/puppets", image_size=image_size, clips=2, frames_per_clip=8))
train = dict(iterations=2, batch_size=2, lr=1e-3)
'''
CLIPS = """dict(type="datasets/clips", length={length}, frame_dataset=dict(
    type="datasets/puppets", split="{split}", clips=3, frames_per_clip=7, image_size=image_size))"""
MODEL = ORIGIN[ORIGIN.index("model = ") + len("model = ") : ORIGIN.index("losses")].rstrip()
FORECAST = f'''"""Tiny forecast."""
image_size = 32
num_landmarks = 3
model = dict(
    type="pipelines/forecast",
    image_pipeline={MODEL},
    predictor=dict(type="predictors/lstm", num_landmarks=num_landmarks, width=8, depth=2),
    train_context=3, steps=2,
)
losses = dict(state=dict(type="losses/state"))
data = dict(
    train={CLIPS.format(length=5, split="train")},
    test={CLIPS.format(length=6, split="test")},
)
train = dict(init=dict(image_pipeline="origin:pipeline"), iterations=4, batch_size=2, lr=1e-2,
             log_every=2, panels_every=1, checkpoint_every=2)
evaluate = dict(metrics=dict(
    psnr=dict(type="metrics/psnr"), state=dict(type="metrics/state_error")), batch_size=2)
'''
