"""The first stage of named_rodent_v2, learned from generated rodents and model-labelled mice.

No paper. This recipe joins a keypoint network and a detector, which its train.init trains. Its own
data.train are further generated crops, which calibrate the scores. It labels the real mice from
which named_rodent_v2 learns.
Expects data/rodents, which data_command writes before it trains this config.
"""

data_command = "python tools/zoo/make_entry.py named-rodent-v2 RECORDINGS --work ."
presence_frames = None  # a COCO file with some empty frames, which calibrates min_presence
typical_side = 2.4 * 72  # of a crop in a user's frame
input_side = 2.4 * 24  # the same in the detector's input
num_landmarks = 10
rotation = 180  # degrees, of the crops on which the keypoints are learned
keypoint_names = ()  # by default, those of data.train
flip_pairs = ((1, 2),)

model = dict(
    type="pipelines/ensemble",
    encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=16, levels=4),
    bottleneck=dict(type="bottlenecks/peak"),
    tta_rotations=4,
    instance_detector=dict(
        type="detectors/centernet",
        encoder=dict(type="encoders/light_unet", num_landmarks=2, width=12, levels=4),
        input_side=input_side,
        crop_sides=(typical_side / 2, typical_side, typical_side * 2),
        single=False,
        resolves_contacts=True,
        any_size=True,
    ),
    min_mean_score=0.8,  # below it, predict asks for labels
)
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/rodents/calibration",
        image_size=128,
        labelled_only=True,
        pair="same",
    ),
    annotated=True,
    fit=dict(
        type="datasets/frames",
        root="data/rodents/fit",
        image_size=128,
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/rodents/test",
        image_size=128,
        labelled_only=True,
        pair="same",
    ),
    optional=("fit", "test"),
)
train = dict(
    init=dict(encoder="rodent_keypoints_mixed", instance_detector="rodent_detector_mixed:detector")
)
evaluate = dict(metrics=dict(error=dict(type="metrics/keypoint_error")))
