"""The recipe of keypoint-zoo fit for a video with masks of one subject: one fast network.

No paper. It is the network of discovery_student.py, which also finds and masks its subject, and
named_student_frames.py trains it. named_ensemble_v2.py explains the variables.
Ten labels take about two minutes on one core.
"""

# keypoint-zoo fit derives these from the labels, unless you change them.
num_landmarks = 4
keypoint_names = ()
rotation = 180
flip_pairs = ()

image_size = 128
width = 24
fold_ratio = 0.25
min_labels_for_split = 100
num_unlabelled = 200
self_training_ratio = 0.4
propagation_frames = 96
propagation_layers = (11,)
propagation_input_size = 336
propagation_ratio = 1.0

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
        frozen_share=0.008,
    ),
    bottleneck=dict(type="bottlenecks/peak"),
    num_landmarks=num_landmarks,
    feature_channels=width,
)
train = dict(init=dict(encoder="named_student_frames"))
