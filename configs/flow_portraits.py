"""Animates a portrait with the lips, eyelids and head of a clip, and needs no training.

No paper. The finder of keypointgan-faces finds the two faces, DINOv2's features match them, and
optical flow follows the clip's.
Expects no data. keypoint-zoo train only joins the parts to a run, so that you can swap them first.
The bundled flow-portraits is this config, for keypoint-zoo animate.
"""

image_size = 256  # for predict; animation works at the picture's own size
keypoint_names = ("right_eye", "left_eye", "nose", "right_mouth", "left_mouth", "mouth", "chin")
flip_pairs = ((0, 1), (3, 4))

model = dict(
    type="pipelines/portrait",
    image_size=image_size,
    encoder=dict(type="encoders/pretrained", layers=(9,), input_size=336),
    flow=dict(type="motions/dis_flow"),
    compositor=dict(type="compositors/inpaint"),
    head_finder=dict(
        type="detectors/heads",
        noun="face",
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
)
train = dict(init=dict(head_finder="keypointgan-faces:instance_detector"))
