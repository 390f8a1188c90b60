"""keypointgan_frames.py on generated people who gesture, seen from the waist up; CPU is enough.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020; it has no such row. No image is labelled in training, and none is real.
Expects data/gestures, with pairs of frames and the poses of other figures.
It downloads DINOv2-small once (88 MB, Apache-2.0). Hardware: one CPU core for about ten minutes.
This command generates the data, trains it and publishes the entry:
python tools/zoo/make_entry.py keypointgan-upper-body .
"""

_base_ = "keypointgan_frames.py"

tuning = "keypointgan_upper_body_tuning"  # what goes on training the bundled model

# People rate 0.8 to 0.9, and rooms or animals up to 0.77.
model = dict(encoder=dict(width=192), bottleneck=dict(spread=3.0), min_rating=0.79)
# With the base's stronger emphasis on motion, it finds fewer of real people's wrists and elbows.
losses = dict(features=dict(changed=1.5), flow=dict(weight=0.4))
data = dict(
    train=dict(frame_dataset=dict(root="data/gestures/clips", fit="crop"), gaps=(1,)),
    train_size=None,
    prior=dict(source="data/gestures/poses.csv", size=(192, 192)),
    test=dict(root="data/gestures/test", annotations="data/gestures/test.csv", fit="crop"),
    optional=(),
)
train = dict(
    iterations=6000,
    lr_factors=((0, 0.04), (100, 1.0), (2000, 1.0), (6000, 0.01)),
    panels_every=3000,
    checkpoint_every=2000,
)
