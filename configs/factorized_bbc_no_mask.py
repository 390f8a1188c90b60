"""The factorized model on BBC Pose without masks: foreground and background are added.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020; its no-mask row is of MAFL only.
Data: BBC Pose of www.robots.ox.ac.uk/~vgg/data/pose, unpacked to data/bbc_pose as described in
components/datasets/bbc_pose.py; the regressor is fitted on all annotated frames of videos 1-10
(`--cfg-options evaluate.fit_items=20000` for a quick look).
The published accuracy counts joints within 6 pixels at half resolution, 12 in the frame (`accuracy`
here); `accuracy_frame` counts 6 pixels of the frame, `accuracy_corner` is table 3's other origin.
Sources are 3 to 39 frames later in the list of annotated ones, as in the official code. Hardware: 8
GPUs with 16 items each; neither hours nor iterations are published; 200 000 is our choice. VGG19 is
torchvision's.
Text differs: as listed in factorized_bbc.py, for the parts that are here.
"""

_base_ = "factorized_bbc.py"

model = dict(
    compositor=dict(
        _delete_=True,
        type="compositors/add",
        stem_width=_base_.width // 2,
        background_widths=(_base_.width // 2, _base_.width, 2 * _base_.width),
    )
)
