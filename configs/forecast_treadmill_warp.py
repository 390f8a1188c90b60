"""Forecasts the strides of a mouse, and moves the last frame's own pixels along them.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ICLR 2020 submission, appendix D. It has no results on this recording. This is
the LSTM of forecast_treadmill.py on the landmarks of fomm_treadmill_warp.py, which also renders.
Of each of the ten test clips, 10 frames are shown and the 10 that follow are scored.
Expects data/treadmill. This command prepares it, in the folder of its --work:
python tools/zoo/make_entry.py fomm-treadmill-warp RECORDINGS
"""

_base_ = "forecast_video_warp.py"

num_landmarks = 16
motion_width = 20

del _base_.model.image_pipeline.encoder.encoder.levels
del _base_.data.optional
model = dict(
    image_pipeline=dict(
        working_size=64,
        encoder=dict(num_landmarks=num_landmarks, encoder=dict(num_landmarks=num_landmarks)),
        bottleneck=dict(num_landmarks=num_landmarks),
        motion=dict(num_landmarks=num_landmarks, width=motion_width),
        decoder=dict(num_landmarks=num_landmarks),
    ),
    predictor=dict(num_landmarks=num_landmarks),
)
data = dict(
    train=dict(frame_dataset=dict(root="data/treadmill/train")),
    test=dict(frame_dataset=dict(root="data/treadmill/test")),
)
train = dict(init=dict(image_pipeline="fomm_treadmill_warp:pipeline"))
