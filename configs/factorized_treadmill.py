"""Ten landmarks of a mouse on a treadmill, from the side and from below, learned without labels.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020. It has no results on this recording. This is factorized_video.py on
the first 700 frames of Lightning Pose's example video. A regressor from landmarks to the paws is
fitted on 45 labelled frames and scored on 15 others; so few labels cannot fit more landmarks.
Expects data/treadmill. This command prepares it, trains, and publishes the entry:
python tools/zoo/make_entry.py factorized-treadmill RECORDINGS
"""

_base_ = "factorized_video.py"

num_landmarks = 10

del _base_.data.optional
del _base_.data.fit.half
del _base_.data.test.half
model = dict(
    encoder=dict(num_landmarks=num_landmarks, encoder=dict(num_landmarks=num_landmarks)),
    decoder=dict(num_landmarks=num_landmarks),
    compositor=dict(num_landmarks=num_landmarks),
)
data = dict(
    train=dict(root="data/treadmill/train"),
    fit=dict(root="data/treadmill/labelled_fit", annotations="data/treadmill/labelled_fit.csv"),
    test=dict(root="data/treadmill/labelled_test", annotations="data/treadmill/labelled_test.csv"),
)
train = dict(iterations=1500, lr_factors=((750, 1.0), (1500, 0.02)))
