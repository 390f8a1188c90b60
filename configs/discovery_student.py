"""Landmarks, a skeleton and a mask from one fast network, without labels; CPU is enough.

No paper has this design. Points are chosen where the subject bends, and followed through short
spans of its clips, as in discovery_pose.py. A MobileNet then learns these points and the masks of
the prepared set. It finds the subject by itself afterwards, and needs no other network.
Training downloads DINOv2-small (88 MB) and MobileNetV4 (15 MB) once, both Apache-2.0.
Expects data/video, a set from keypoint-zoo prepare video; name another with --data PATH. Keep its
recordings in their place, since the student also learns what surrounds the subject.
DINOv2 sees at most 320 frames.
"""

image_size = 128
num_landmarks = 24
width = 24  # channels of the finest features
rotation = None  # degrees of a view to either side; by default 15, or 180 if the masks turn round

model = dict(
    type="pipelines/student",
    encoder=dict(
        type="encoders/pretrained_unet",
        num_landmarks=num_landmarks,
        name="mobilenetv4_conv_small",
        weights="hf:timm/mobilenetv4_conv_small.e2400_r224_in1k@331fb803779522b685cf942e15f914fb6741c1eb",
        layers=(1, 2, 3, 4),
        widths=(width, 32, 48, 64),
        attention_layers=0,
        frozen_share=0.008,  # the stem and the first stage, whose maps are the largest
    ),
    bottleneck=dict(type="bottlenecks/peak"),
    num_landmarks=num_landmarks,
    feature_channels=width,
)
losses = dict(
    points=dict(type="losses/annotated", deviation=0.05),
    subject=dict(type="losses/subject", weight=4.0),
)
data = dict(
    train=dict(
        type="datasets/subject_views",
        frame_dataset=dict(
            type="datasets/point_tracks",
            frame_dataset=dict(
                type="datasets/frames", root="data/video", image_size=image_size, pair="same"
            ),
            encoder=dict(
                type="encoders/feature_head",
                encoder=dict(type="encoders/pretrained", layers=(11,)),
                num_landmarks=num_landmarks,
            ),
            num_landmarks=num_landmarks,
            max_frames=320,
            dense_frames=110,
        ),
        image_size=image_size,
        rotation=rotation,
    ),
)
train = dict(
    iterations=500,
    batch_size=6,
    lr=9e-3,
    groups=dict(backbone=dict(lr=1e-3)),  # at a higher rate, it no longer tells partner legs apart
    betas=(0.9, 0.99),
    clip=1.0,
    lr_factors=((0, 0.04), (50, 1.0), (150, 1.0), (500, 0.01)),
    panels_every=500,
    checkpoint_every=250,
)
