"""The network of discovery_student.py, which learns the points that another model has found.

No paper has this design. keypoint-zoo distill runs it on a video, with any model as the teacher.
Expects data/video, a set from keypoint-zoo prepare video, and the teacher's points in some of its
frames as data/teacher.csv. It downloads MobileNetV4 once (15 MB, Apache-2.0). Hardware: a CPU.
"""

_base_ = "discovery_student.py"

data = dict(
    train=dict(
        frame_dataset=dict(
            _delete_=True,
            type="datasets/frames",
            root="data/video",
            annotations="data/teacher.csv",
            labelled_only=True,
            image_size=_base_.image_size,
            pair="same",
        ),
    ),
)
train = dict(
    iterations=900,
    batch_size=8,
    lr_factors=((0, 0.04), (50, 1.0), (300, 1.0), (900, 0.01)),
    panels_every=900,
    checkpoint_every=300,
)
