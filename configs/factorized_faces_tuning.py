"""factorized-faces, tuned on further faces without a label.

keypoint-zoo train factorized-faces --data clip.mp4 runs this config. The model's finder crops the
pictures, and the losses are those of factorized_faces_crops.py, all from the first step.
Expects data/video: a video, or a folder of clips or photographs.
It downloads DINOv2-small (88 MB) and ResNet-18 (47 MB) once, both under Apache-2.0.
Hardware: one CPU core for about five minutes.
"""

_base_ = "factorized_faces.py"

losses = dict(equivariance=dict(start=0), concentration=dict(start=0), mask=dict(start=0))
data = dict(
    _delete_=True,
    finder="model",
    train=dict(
        type="datasets/frames", root="data/video", image_size=_base_.image_size, pair="same"
    ),
    train_size=200,
    transforms=_base_.data.transforms,
)
train = dict(
    _delete_=True,
    init=dict(pipeline="factorized-faces"),
    iterations=400,
    batch_size=8,
    lr=3e-4,
    betas=(0.9, 0.99),
    lr_factors=((0, 0.04), (40, 1.0), (400, 0.01)),
    panels_every=400,
    measure_images=False,
)
evaluate = dict(crop="detector")
del _base_.data_command, _base_.root, _base_.face_box
