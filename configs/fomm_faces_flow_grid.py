"""The bundled fomm-faces-flow: Lee et al.'s method, learned from GRID, for faces in whole pictures.

This recipe joins i2v_grid_crops.py, which holds fomm_grid_crops.py, and face_finder.py. To train
the method on clips of your own, take fomm_faces_flow.py.
Expects data/grid, which data_command writes before it trains this config.
"""

_base_ = "i2v_grid_crops.py"

data_command = "python tools/zoo/make_entry.py fomm-faces-flow RECORDINGS --work ."
noun = "face"
margin = 1.6  # the side of a crop, in sides of the finder's squares

model = dict(
    _delete_=True,
    type="pipelines/head_forecast",
    image_pipeline=_base_.model,
    image_size=_base_.image_size,
    instance_detector=dict(
        type="detectors/heads",
        noun=noun,
        margin=margin,
        proposer=dict(
            type="detectors/centernet",
            encoder=dict(
                type="encoders/pretrained_unet",
                num_landmarks=2,
                name="mobilenetv4_conv_small",
                weights="hf:timm/mobilenetv4_conv_small.e2400_r224_in1k@331fb803779522b685cf942e15f914fb6741c1eb",
                layers=(2, 3),
                widths=(32, 48),
                attention_layers=0,
                frozen_share=0.0,
            ),
            input_side=48.0,
            crop_sides=(24.0, 48.0, 96.0),
        ),
        encoder=dict(type="encoders/pretrained", layers=(11,), input_size=112),
    ),
    predict_thresholds=dict(min_expected_score=0.5),  # below it, the finder has seen no head
)
losses = dict(_delete_=True)
train = dict(
    _delete_=True,
    init=dict(image_pipeline="i2v_grid_crops:pipeline", instance_detector="face_finder:detector"),
)
