"""The factorized model's ten landmarks, mask, foreground and background of faces in whole pictures.

This recipe joins factorized_faces_crops.py, which learns without labels, and face_finder.py.
Expects data/fairface, which data_command writes before it trains this config.
"""

_base_ = ["factorized_faces_crops.py", "_base_/head_finder.py"]

data_command = "python tools/zoo/make_entry.py factorized-faces RECORDINGS --work ."
tuning = "factorized_faces_tuning"  # for other pictures, which have no boxes for a finder

model = dict(
    _delete_=True,
    type="pipelines/heads",
    image_pipeline=_base_.model,
    image_size=_base_.image_size,
    instance_detector=dict(**_base_.head_finder, noun="face", margin=1.125),
    predict_thresholds=dict(min_expected_score=0.5),  # below it, the finder has seen no head
)
train = dict(
    _delete_=True,
    init=dict(
        image_pipeline="factorized_faces_crops:pipeline", instance_detector="face_finder:detector"
    ),
)
del _base_.head_finder
