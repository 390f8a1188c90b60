"""Nine points of cats' heads in whole pictures, learned by KeypointGAN without a labelled picture.

This recipe joins keypointgan_cats_crops.py and cat_finder.py, as keypointgan_faces.py does its two.
Expects data/oxford_cats, which data_command writes before it trains this config.
"""

_base_ = "keypointgan_cats_crops.py"

data_command = "python tools/zoo/make_entry.py keypointgan-cats RECORDINGS --work ."
noun = "cat"
margin = 1.25  # the side of a crop, in sides of the finder's squares

model = dict(
    _delete_=True,
    type="pipelines/heads",
    image_pipeline=_base_.model,
    image_size=_base_.image_size,
    motion=dict(type="motions/landmark_spline"),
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
    init=dict(
        image_pipeline="keypointgan_cats_crops:pipeline", instance_detector="cat_finder:detector"
    ),
)
