"""People who stand, sit, lie or are cut off: named_person goes on learning.

All three networks start from those of named_person, which are trained first.
Expects data/mocap, which data_command writes before it trains this config.
"""

_base_ = "named_person.py"

model = dict(
    feature_weight=1.0,  # the network on the pixels adds time, and on real people no accuracy
    predict_thresholds=dict(
        # The detector scores real people lower than named_person's does, but clutter far lower.
        min_expected_score=0.12,
        min_instance_score=0.15,
        min_presence=0.15,
        high_instance_score=0.35,
        # These make a video several times as fast.
        min_relative_score=0.6,
        measured_zoom_ratio=0.8,  # too small a zoom finds many parts of a person
        flow_interval=8,
        zoom_frame_interval=32,
        clear_zoom_score=0.68,
    ),
)
data = dict(
    train=dict(root="data/mocap/v2_calibration"),
    fit=dict(root="data/mocap/v2_fit"),
    test=dict(root="data/mocap/v2_test"),
)
train = dict(
    init=dict(
        encoder="person_small_v2",
        feature_encoder="person_head_v2:encoder",
        instance_detector="person_detector_v2:detector",
    )
)
