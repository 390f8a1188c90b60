"""The first stage of named_rodent, which knows only generated rodents and labels the real mice."""

_base_ = "named_rodent.py"

train = dict(
    init=dict(
        encoder="rodent_keypoints_generated", instance_detector="rodent_detector_generated:detector"
    )
)
