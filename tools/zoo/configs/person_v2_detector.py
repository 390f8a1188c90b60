"""The detector of named-person-v2, which goes on from that of named-person."""

_base_ = "instance_detector"

image_size = 160
crop_sides = (80.0, 200.0, 500.0)
input_side = 96.0
rotation = 10

model = dict(
    detector=dict(
        encoder=dict(  # with its backbone frozen, it carries to photographs
            _delete_=True,
            type="encoders/pretrained_unet",
            num_landmarks=2,
            layers=(2, 3, 4),
            widths=(32, 64, 64),
            attention_layers=0,
            frozen_share=1.0,
        )
    )
)
losses = dict(centers=dict(side_weight=0.5))
data = dict(train=dict(annotations="data/mocap/v2_frames/instances.json", zoom=0.25, paste=0.0))
train = dict(
    init=dict(detector="runs/start/instance_detector.pth"),
    iterations=1200,
    batch_size=8,
    lr=0.005,
    lr_factors=((0, 0.02), (50, 1.0), (400, 1.0), (1200, 0.01)),
)
