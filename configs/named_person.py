"""The first stage of named_person_v2, learned from figures that are drawn in recorded poses.

No paper. This recipe joins two networks for the joints and a detector, which its train.init trains.
Its own data.train are further generated crops, which calibrate the scores. It labels the real
people from whom named_person_v2 learns.
Expects data/mocap, which data_command writes before it trains this config.
"""

data_command = "python tools/zoo/make_entry.py named-person-v2 RECORDINGS --work ."
num_landmarks = 14
rotation = 20  # degrees, of the crops on which the small network learns
keypoint_names = ()  # by default, those of data.train
flip_pairs = ((3, 2), (4, 1), (5, 0), (9, 8), (10, 7), (11, 6))

model = dict(
    type="pipelines/ensemble",
    encoder=dict(type="encoders/pretrained_unet", num_landmarks=num_landmarks),
    feature_encoder=dict(
        type="encoders/fusion",
        backbone=dict(type="encoders/pretrained", layers=(5, 8, 11)),
        num_landmarks=num_landmarks,
        attention_layers=2,
    ),
    feature_weight=0.75,
    bottleneck=dict(type="bottlenecks/peak", radius=0.1),
    tta_rotations=1,
    instance_detector=dict(
        type="detectors/centernet",
        encoder=dict(
            type="encoders/pretrained_unet",
            num_landmarks=2,
            layers=(2, 3, 4),
            widths=(32, 64, 64),
            attention_layers=0,
            frozen_share=1.0,
        ),
        input_side=96.0,
        crop_sides=(80.0, 200.0, 500.0),
        single=False,
        resolves_contacts=True,
        any_size=True,
    ),
    min_mean_score=0.5,  # below it, predict asks for labels
    edges=(
        *((1, 0), (2, 1), (12, 2), (12, 3), (3, 4), (4, 5)),
        *((7, 6), (8, 7), (12, 8), (12, 9), (9, 10), (10, 11), (12, 13)),
    ),
    predict_thresholds=dict(  # see registry/thresholds.py
        # The detector is less sure of real people than of figures.
        min_instance_score=0.2,
        min_presence=0.2,
        high_instance_score=0.4,
        fallback_score_ratio=0.8,
        # Each zoom costs passes through DINOv2, and the detector covers a wide range by itself.
        same_crop_distance=0.1,
        max_worse_zooms=1,
        zooms=(0.35, 0.6, 1.7, 2.8),
        smaller_zooms=(0.2,),
        larger_zooms=(4.7, 8.0),
    ),
)
data = dict(  # the head sees twice the side of the network on the pixels
    train=dict(
        type="datasets/frames",
        root="data/mocap/calibration",
        image_size=256,
        labelled_only=True,
        pair="same",
    ),
    annotated=True,
    fit=dict(
        type="datasets/frames",
        root="data/mocap/fit",
        image_size=256,
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/mocap/test",
        image_size=256,
        labelled_only=True,
        pair="same",
    ),
    optional=("fit", "test"),
)
train = dict(
    init=dict(
        encoder="person_small",
        feature_encoder="person_head:encoder",
        instance_detector="person_detector_hard:detector",
    )
)
evaluate = dict(metrics=dict(error=dict(type="metrics/keypoint_error")))
