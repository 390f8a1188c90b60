"""The recipe of keypoint-zoo fit for data without masks: the model's parts, and their configs.

No paper. A network on the pixels and a head on pretrained features find the keypoints in crops, a
pose prior decides between their peaks, and a detector and a tracker find the crops in whole frames.
A recipe has no data and no training of its own, so it is run by keypoint-zoo fit --config, not by
keypoint-zoo train. On one core, one label takes under four minutes, and ten take about nine.

Cross-validation may leave out feature_encoder and prior, and the frames decide whether a detector
is needed. A part that you have changed is always kept, and one that is None is left out.
A recipe that lacks some of the variables below gets these values.
"""

# keypoint-zoo fit derives these from the labels, unless you change them.
num_landmarks = 4
keypoint_names = ()
rotation = 180
flip_pairs = ()
crop_sides = (48.0, 48.0, 48.0)
input_side = 48.0
single = False

# The network on the pixels. With many labels or much time, fit raises these unless you change them.
image_size = 128  # the head on the backbone gets images of twice this side
width = 16
levels = 4
# Hundreds of photographs and much time call for larger networks: fit then takes these.
min_labels_for_large = 300
large_encoder = "encoders/pretrained_unet"  # on the pixels; None keeps both networks small
large_attention_layers = 2  # in the head on the backbone
large_lr = 0.005  # of the one on the pixels; at the usual rate, it forgets its pretraining
# Few labels would make such networks forget what they know. If those of --init have all keypoints,
# fit only adapts them: at a lower learning rate, and mostly on their own pseudo-labels.
adapt_only = False
adaptation_lr_factor = 0.1

# Fewer than four labels allow no test. They are propagated through their clips, and learned there.
propagation_frames = 48  # the most that get labels; up to three are skipped between two of them
propagation_layers = (11,)  # of the head's backbone, whose features find the points again
propagation_input_size = 336  # of that backbone
propagation_ratio = 0.33  # of the detector's and the first stage's iterations to their configs'

# Validation. With fewer labels than this, three further runs are each tested on a third of them.
min_labels_for_split = 100
fold_ratio = 0.5  # of the iterations of such a run to those of the run on all labels

# The configs' lengths suit ten labels; fit scales them with the labels, the device and --minutes.
max_views = 4000  # whose features a head keeps in memory: 0.6 MB each with this backbone
# With a validation split and enough time, a last stage trains the backbone too.
finetuning_lr = 0.0001  # of the backbone; 0 for no such stage
finetuning_head_lr = 0.0005
finetuning_frozen_share = 0.5  # of the backbone's parameters, from its input on

# Self-training: both networks go on learning from the confident points in unlabelled frames.
num_unlabelled = 200  # frames; twice as many without a backbone, which is what takes the time
self_training_ratio = 0.4  # of its iterations to those on the labels, for the network on the pixels
feature_self_training_ratio = 0.75  # the same for the head
self_training_deviation = 0.03  # of the target heatmaps: wide ones find a point, narrow ones refine

# With a validation split, the labels are enough to refine both networks after the first stage.
refinement_deviation = 0.02  # of the target heatmaps
refinement_weight = 50.0  # of losses/local_distance

# Model selection.
feature_weights = (0.3, 0.5, 0.75, 1.0)  # the shares of the head in the mean that are tried
video_tolerance = 1.1  # for videos, the speed of the small model is worth this factor of error

# Added to the augmentation of both networks if a frame shows several animals.
neighbour_transforms = [dict(type="transforms/paste_neighbour", rotation=rotation)]

model = dict(
    type="pipelines/ensemble",
    encoder=dict(
        type="encoders/light_unet", num_landmarks=num_landmarks, width=width, levels=levels
    ),
    feature_encoder=dict(
        type="encoders/fusion",
        backbone=dict(type="encoders/pretrained", layers=(5, 8, 11)),
        num_landmarks=num_landmarks,
    ),
    prior=dict(
        type="priors/exemplar_poses",
        num_landmarks=num_landmarks,
        num_exemplars=20 - 14 * (rotation // 180),  # 6 if the animal may face any direction
        num_rotations=1 + 11 * (rotation // 180),
    ),
    # for the mean of both networks; alone, the one on the pixels keeps its own bottleneck
    bottleneck=dict(type="bottlenecks/median"),
    instance_detector=dict(
        type="detectors/centernet",
        encoder=dict(type="encoders/light_unet", num_landmarks=2, width=12, levels=4),
        input_side=input_side,
        crop_sides=crop_sides,
        single=single,
        resolves_contacts=True,
    ),
    tracker=dict(type="trackers/appearance"),
    # These shorten the search for the animals' size; see registry/thresholds.py.
    predict_thresholds=dict(same_crop_distance=0.1, max_worse_zooms=2, own_zoom_score_ratio=0.75),
)
losses = dict(hidden=dict(type="losses/hidden"))  # added to those of the network on the pixels
train = dict(
    init=dict(
        encoder="named_frames",
        feature_encoder="named_features:encoder",
        instance_detector="instance_detector:detector",
    )
)
