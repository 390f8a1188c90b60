"""One round of training of the network that finds the subject of a long recording.

No paper has this design. keypoint-zoo prepare video runs it a few times, each time with more of
SAM 2's masks and from the weights of the round before; see detectors/student. The network is that
of discovery_student.py, and its only landmark is the centroid of the mask.
It downloads MobileNetV4 once (15 MB, Apache-2.0). Hardware: a CPU.
"""

image_size = 128
width = 24  # channels of the finest features

model = dict(
    type="pipelines/student",
    encoder=dict(
        type="encoders/pretrained_unet",
        num_landmarks=1,
        name="mobilenetv4_conv_small",
        weights="hf:timm/mobilenetv4_conv_small.e2400_r224_in1k@331fb803779522b685cf942e15f914fb6741c1eb",
        layers=(1, 2, 3, 4),
        widths=(width, 32, 48, 64),
        attention_layers=0,
        frozen_share=0.008,  # the stem and the first stage, whose maps are the largest
    ),
    bottleneck=dict(type="bottlenecks/peak", radius=0.3),
    num_landmarks=1,
    feature_channels=width,
)
losses = dict(
    centroid=dict(type="losses/annotated", weight=0.25, deviation=0.08),
    subject=dict(type="losses/subject", weight=4.0),
)
data = dict(
    train=dict(type="datasets/subject_examples", file="data/examples.npz", image_size=image_size),
)
train = dict(
    iterations=160,
    batch_size=8,
    lr=3e-3,
    lr_factors=((0, 0.1), (15, 1.0), (60, 1.0), (160, 0.02)),
    log_every=80,
    panels_every=0,
    checkpoint_every=0,
    measure_images=False,
)
