"""factorized_signers.py on generated figures that gesture, seen from the waist up; CPU is enough.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020; it has no such row. No label is used in training, and no real image.
It downloads DINOv2-small once (88 MB, Apache-2.0). Hardware: one CPU core for 45 minutes.
This command trains it and publishes the entry:
python tools/zoo/make_entry.py factorized-upper-body .
"""

_base_ = "factorized_signers.py"

image_size = 128
# The joints of BBC Pose, with the top of the head for its centre.
keypoints = (
    *("head_top", "left_wrist", "right_wrist", "left_elbow", "right_elbow"),
    *("left_shoulder", "right_shoulder"),
)
# An upright trunk, and bent arms in front of it.
limits = (
    ("pelvis", ((0, 0), (0, 0), (-2, 2))),
    ("spine", ((-5, 5), (-10, 10), (-4, 4))),
    ("skull", ((-12, 12), (-20, 20), (-10, 10))),
    ("left_hip", ((0, 0), (0, 0), (0, 5))),
    ("left_shoulder", ((-75, 10), (-90, 20), (0, 50))),
    ("left_elbow", ((-165, -70), (0, 0), (0, 0))),
)
framed = ("head_top", "pelvis")
figure_size = (0.7, 0.95)

data = dict(
    train=dict(
        _delete_=True,
        type="datasets/figures",
        split="train",
        clips=1200,
        frames_per_clip=21,
        image_size=image_size,
        keypoints=keypoints,
        label_hidden=True,
        view="studio",
        framed=framed,
        figure_size=figure_size,
        figures=(1, 1),
        limits=limits,
    ),
    fit=dict(
        _delete_=True,
        type="datasets/figures",
        split="prior",
        clips=300,
        frames_per_clip=1,
        image_size=image_size,
        keypoints=keypoints,
        label_hidden=True,
        view="studio",
        framed=framed,
        figure_size=figure_size,
        figures=(1, 1),
        limits=limits,
    ),
    test=dict(
        _delete_=True,
        type="datasets/figures",
        split="test",
        clips=100,
        frames_per_clip=1,
        image_size=image_size,
        keypoints=keypoints,
        label_hidden=True,
        view="studio",
        framed=framed,
        figure_size=figure_size,
        figures=(1, 1),
        limits=limits,
    ),
    optional=(),
)
