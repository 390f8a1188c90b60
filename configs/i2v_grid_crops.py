"""A video from one picture: a small LSTM moves the landmarks of fomm_grid_crops.py for 31 frames.

Paper: Lee et al., Unsupervised Landmark Detection for Video Generation, section 4.2.
Expects data/grid, as fomm_grid_crops.py, which is trained first if it is missing.
Hardware: one CPU core for minutes, after the image model.
Text differs: the network predicts changes, so that an unknown face starts from its own landmarks.
"""

_base_ = "fomm_grid_crops.py"

model = dict(
    _delete_=True,
    type="pipelines/forecast",
    image_pipeline=_base_.model,
    predictor=dict(
        type="predictors/lstm",
        num_landmarks=_base_.num_landmarks,
        width=96,
        depth=1,
        state="points",
    ),
    train_context=1,
    steps=31,
)
losses = dict(_delete_=True, state=dict(type="losses/state", distance="l1"))
data = dict(
    _delete_=True,
    train=dict(
        type="datasets/clips",
        length=32,
        frame_dataset=dict(
            type="datasets/frames", root="data/grid/train", image_size=_base_.image_size
        ),
    ),
    test=dict(
        type="datasets/clips",
        length=32,
        frame_dataset=dict(
            type="datasets/frames", root="data/grid/test", image_size=_base_.image_size
        ),
    ),
)
train = dict(
    _delete_=True,
    init=dict(image_pipeline="fomm_grid_crops:pipeline"),
    iterations=2000,
    batch_size=32,
    lr=1e-3,
    clip=1.0,
    lr_factors=((1000, 1.0), (2000, 0.02)),
    panels_every=0,
    measure_images=False,
)
evaluate = dict(batch_size=8)
