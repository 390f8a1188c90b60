"""keypointgan-cats, tuned on further cats without a label.

keypoint-zoo train keypointgan-cats --data clip.mp4 runs this config. The model's finder crops the
pictures, and the losses are those of keypointgan_cats_crops.py, with the poses of its package.
Expects data/video: a video, or a folder of clips or photographs.
It downloads DINOv2-small once (88 MB, Apache-2.0). Hardware: one CPU core for about five minutes.
"""

_base_ = "keypointgan_cats.py"

data = dict(
    _delete_=True,
    finder="model",
    train=dict(
        type="datasets/frames", root="data/video", image_size=_base_.image_size, pair="same"
    ),
    train_size=200,
    views=1,
    prior=dict(type="datasets/model_poses", model="keypointgan-cats", mirror=True),
    transforms=_base_.data.transforms,
)
# The few cats of a clip must not take the place of the thousands that the model has seen.
train = dict(
    _delete_=True,
    init=dict(pipeline="keypointgan-cats"),
    iterations=200,
    batch_size=16,
    lr=1e-4,
    betas=(0.5, 0.99),
    lr_factors=((0, 0.04), (40, 1.0), (200, 0.01)),
    panels_every=200,
    measure_images=False,
)
evaluate = dict(crop="detector", max_items=None)
del _base_.data_command, _base_.root, _base_.eyes
