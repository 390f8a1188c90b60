"""The finder of heads that face_finder.py and cat_finder.py train, for the configs that use it."""

head_side = 48.0  # in pixels; the size of the heads that its small network knows best

head_finder = dict(
    type="detectors/heads",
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
        input_side=head_side,
        crop_sides=(head_side / 2, head_side, 2 * head_side),
    ),
    encoder=dict(type="encoders/pretrained", layers=(11,), input_size=112),
)
