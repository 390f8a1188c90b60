"""The network of discovery_student.py, which learns your labels and the masks of their set.

No paper has this design. keypoint-zoo fit trains it several times, to estimate its error.
Expects data/labelled, a set from keypoint-zoo prepare video with masks and some labelled frames.
Set the number of points: --cfg-options num_landmarks=4. Images are rotated in any direction, as if
seen from above; if up is always up, add rotation=15.
Frames in data/other_labelled are for a score; without them, nothing is scored.
It downloads MobileNetV4 once (15 MB, Apache-2.0). Hardware: a CPU.
"""

_base_ = "discovery_student.py"

image_size = 128
num_landmarks = 4
keypoint_names = ()  # keypoint-zoo fit writes them here; by default, those of the dataset
rotation = 180
flip_pairs = ()  # left and right keypoints, which change places when the subject has turned round

model = dict(
    encoder=dict(num_landmarks=num_landmarks), num_landmarks=num_landmarks, flip_pairs=flip_pairs
)
losses = dict(
    points=dict(deviation=0.035),
    subject=dict(weight=1.5),  # masks often lack a leg, whose labels must count for more
    hidden=dict(type="losses/hidden", skip_unlabelled=True),
)
data = dict(
    train=dict(
        frame_dataset=dict(
            _delete_=True,
            type="datasets/frames",
            root="data/labelled",
            image_size=image_size,
            labelled_only=True,
            pair="same",
        ),
        rotation=rotation,
        max_frames=100_000,  # no label is left out
        mask_frames=60,
        points_ratio=8.0,
    ),
    annotated=True,
    fit=dict(  # for the baselines
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/other_labelled",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    optional=("fit", "test"),
)
train = dict(
    iterations=600,
    batch_size=8,
    lr_factors=((0, 0.04), (50, 1.0), (200, 1.0), (600, 0.01)),
    panels_every=600,
    checkpoint_every=300,
)
evaluate = dict(metrics=dict(error=dict(type="metrics/keypoint_error")))
