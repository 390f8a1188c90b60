"""The first stage of named_person, which knows only drawn figures and labels the real rooms."""

_base_ = "named_person.py"

train = dict(init=dict(instance_detector="person_detector:detector"))
