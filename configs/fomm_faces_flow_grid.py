"""The bundled fomm-faces-flow: Lee et al.'s method, learned from GRID, for faces in whole pictures.

This recipe joins i2v_grid_crops.py, which holds fomm_grid_crops.py, and face_finder.py. To train
the method on clips of your own, take fomm_faces_flow.py.
Expects data/grid, which data_command writes before it trains this config.
"""

_base_ = ["i2v_grid_crops.py", "_base_/head_finder.py"]

data_command = "python tools/zoo/make_entry.py fomm-faces-flow RECORDINGS --work ."
tuning = "fomm_faces_flow_tuning"  # for other pictures, which have no boxes for a finder

model = dict(
    _delete_=True,
    type="pipelines/head_forecast",
    image_pipeline=_base_.model,
    image_size=_base_.image_size,
    instance_detector=dict(**_base_.head_finder, noun="face", margin=1.6),
    predict_thresholds=dict(min_expected_score=0.5),  # below it, the finder has seen no head
)
train = dict(
    _delete_=True,
    init=dict(image_pipeline="i2v_grid_crops:pipeline", instance_detector="face_finder:detector"),
)
del _base_.head_finder
