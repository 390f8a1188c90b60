"""A recipe for keypoint-zoo fit with this plugin's backbone, detector and tracker; no download.

keypoint-zoo fit DATA --config FILE runs it, and keypoint-zoo predict then uses the same parts. It
is named_ensemble_v2 of keypoint-zoo with three parts replaced. Its detector needs no training, so
train.init names no config for it.
"""

# keypoint-zoo fit derives these from the labels.
num_landmarks = 4
crop_sides = (48.0, 48.0, 48.0)
single = False

width = 16

model = dict(
    type="pipelines/ensemble",
    encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=width, levels=4),
    feature_encoder=dict(
        type="encoders/fusion",
        backbone=dict(type="encoders/example/filter_bank"),
        num_landmarks=num_landmarks,
    ),
    prior=dict(type="priors/exemplar_poses", num_landmarks=num_landmarks),
    bottleneck=dict(type="bottlenecks/median"),
    instance_detector=dict(type="detectors/example/blobs", crop_side=crop_sides[1], single=single),
    tracker=dict(type="trackers/example/lanes", axis="x"),
)
losses = dict(hidden=dict(type="losses/hidden"))
train = dict(init=dict(encoder="named_frames", feature_encoder="named_features:encoder"))
