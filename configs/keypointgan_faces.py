"""The 68 points of faces in whole pictures, learned by KeypointGAN without a labelled picture.

This recipe joins keypointgan_faces_crops.py, which says what differs from the paper, and
face_finder.py. The paper's decoder paints a small picture; here the points move the picture's own
pixels. keypointgan_faces_small.py trains the paper's design on your own faces.
Expects data/fairface, which data_command writes before it trains this config.
"""

_base_ = "keypointgan_faces_crops.py"

data_command = "python tools/zoo/make_entry.py keypointgan-faces RECORDINGS --work ."
noun = "face"
margin = 1.25  # the side of a crop, in sides of the finder's squares

model = dict(
    _delete_=True,
    type="pipelines/heads",
    image_pipeline=_base_.model,
    image_size=_base_.image_size,
    motion=dict(type="motions/landmark_spline", openings=((60, 61, 62, 63, 64, 65, 66, 67),)),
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
        image_pipeline="keypointgan_faces_crops:pipeline", instance_detector="face_finder:detector"
    ),
)
