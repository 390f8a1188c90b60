"""fomm-faces-flow, with its forecasts tuned on further clips of faces.

keypoint-zoo train fomm-faces-flow --data clip.mp4 runs this config. The model's finder crops the
clips, and its LSTM learns how their heads move, as in i2v_grid_crops.py. The landmarks and the
drawing stay as they are; fomm_faces_flow.py trains those on your own clips.
Expects data/video: a video or a folder of clips, each with 32 frames or more.
It downloads DINOv2-small once (88 MB, Apache-2.0). Hardware: one CPU core for a few minutes.
"""

_base_ = "fomm_faces_flow_grid.py"

data = dict(
    _delete_=True,
    finder="model",
    train=dict(
        type="datasets/clips",
        length=32,
        frame_dataset=dict(type="datasets/frames", root="data/video", image_size=_base_.image_size),
    ),
)
train = dict(
    _delete_=True,
    init=dict(pipeline="fomm-faces-flow"),
    iterations=400,
    batch_size=32,
    lr=3e-4,
    clip=1.0,
    lr_factors=((200, 1.0), (400, 0.02)),
    panels_every=0,
    measure_images=False,
)
evaluate = dict(_delete_=True)
del _base_.data_command
