"""Animates a portrait with the lips, eyelids and head of a clip, and needs no training.

No paper. The finder of keypointgan-faces finds the two faces, DINOv2's features match them, and
optical flow follows the clip's.
Expects no data. keypoint-zoo train only joins the parts to a run, so that you can swap them first.
The bundled flow-portraits is this config, for keypoint-zoo animate.
"""

_base_ = "_base_/head_finder.py"

image_size = 256  # for predict; animation works at the picture's own size
keypoint_names = ("right_eye", "left_eye", "nose", "right_mouth", "left_mouth", "mouth", "chin")
flip_pairs = ((0, 1), (3, 4))

model = dict(
    type="pipelines/portrait",
    image_size=image_size,
    encoder=dict(type="encoders/pretrained", layers=(9,), input_size=336),
    flow=dict(type="motions/dis_flow"),
    compositor=dict(type="compositors/inpaint"),
    head_finder=dict(**_base_.head_finder, noun="face"),
)
train = dict(init=dict(head_finder="keypointgan-faces:instance_detector"))
del _base_.head_finder
