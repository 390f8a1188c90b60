"""Mice and rats from above, also on bedding and with implants: named_rodent goes on learning.

Both networks start from those of named_rodent, which are trained first.
Expects data/rodents and data/rodents_v2, which data_command writes from generated rodents, and from
the real mice if their recordings are in the second folder. This copies them there first, and also
trains and publishes:
python tools/zoo/make_entry.py named-rodent-v2 RECORDINGS
"""

_base_ = "named_rodent.py"

data_command = "python tools/zoo/rodent_data.py"
presence_frames = "data/rodents_v2/presence/instances.json"

model = dict(
    predict_thresholds=dict(  # see registry/thresholds.py
        min_presence=0.37,  # presence_frames calibrate it anew
        clear_keypoint_score=0.85,
        scenery_tolerance=8.0,
        # These make a video several times as fast.
        bilinear_crops=True,
        tta_skip_confidence=0.3,
        tta_rotation_step=2,
        same_crop_distance=0.1,
        max_worse_zooms=2,
        chunk_frames=32,
        max_chunk_megapixels=12,
        detection_interval=8,
    )
)
data = dict(
    train=dict(root="data/rodents_v2/calibration"),
    fit=dict(root="data/rodents_v2/fit"),
    test=dict(root="data/rodents_v2/test"),
)
train = dict(
    init=dict(encoder="rodent_keypoints_v2", instance_detector="rodent_detector_v2:detector")
)
