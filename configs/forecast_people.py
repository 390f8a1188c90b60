"""Forecasts a person: a predictor continues the joints of factorized-people, which draws them.

No paper has this design. It does the task of section 4.3 in Dundar, Shih et al., Unsupervised
Disentanglement of Pose, Appearance and Background from Images and Videos, ECCV 2020, whose own
networks are in forecast_kth.py.
Expects data/motion/motion.npz, recorded motion in 3D, as datasets/motions describes it. Gestures
are generated. It sees no image, and downloads the backbones of factorized-people (135 MB).
Hardware: one CPU core for about ten minutes. This command trains it and publishes the entry:
python tools/zoo/make_entry.py forecast-people RECORDINGS
Text differs: see factorized_people.py. The predictor is a perceptron, which sees 0.8 seconds
relative to the body, and predicts as much at once.
"""

_base_ = "factorized_people.py"

context = 20
steps = 20
frame_rate = 25.0
motion = "data/motion/motion.npz"

model = dict(
    type="pipelines/pose_forecast",
    predictor=dict(
        type="predictors/pose_mlp",
        num_landmarks=15,
        context=context,
        horizon=steps,
        partners=(((0, 1, 2), (5, 4, 3)), ((6, 7, 8), (11, 10, 9))),  # the legs and the arms
    ),
    context=context,
    frame_rate=frame_rate,
)
losses = dict(_delete_=True, joints=dict(type="losses/joint_motion", steps=steps))
data = dict(
    _delete_=True,
    train=dict(
        type="datasets/motions",
        source=motion,
        context=context,
        steps=steps,
        frame_rate=frame_rate,
        gestures=0.5,
    ),
    test=dict(  # without noise, which would make constant velocity a weak baseline
        type="datasets/motions",
        source=motion,
        split="test",
        windows=1000,
        context=context,
        steps=steps,
        frame_rate=frame_rate,
        gestures=0.0,
        noise=0.0,
    ),
)
train = dict(
    init=dict(
        encoder="factorized-people",
        part_encoder="factorized-people",
        instance_detector="factorized-people",
    ),
    iterations=8000,
    batch_size=128,
    lr=0.002,
    amp=False,
    measure_images=False,
    lr_factors=((0, 0.02), (100, 1.0), (3000, 1.0), (8000, 0.01)),
)
evaluate = dict(
    _delete_=True, metrics=dict(joints=dict(type="metrics/state_error")), batch_size=100
)
