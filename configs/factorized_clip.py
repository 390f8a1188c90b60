"""The subject of any prepared clip: its landmarks, its mask, and its body in other poses; CPU.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020, which needs a static camera. This is factorized_subject.py, which says
how it differs, for crops that follow their subject.
Expects data/video: keypoint-zoo prepare video my.mp4 makes it, and the camera may move. That set's
masks teach the model's. With the finder motion, only what moves counts as the subject, unless you
prepare with --subject X,Y. For its loss, it downloads ResNet-18 once (47 MB, Apache-2.0).
To draw at the size of your picture: keypoint-zoo edit, swap and animate, each with --crop.
Other prepared clips in data/other_video are reconstructed from their first frames and scored by
PSNR; without them, nothing is scored. Hardware: one CPU core for under ten minutes.
"""

_base_ = "factorized_subject.py"

losses = dict(
    squared=dict(weight=1.0),
    regions=dict(
        segmentation=1.0, cover=0.6, spill=0.7, compactness=0.01, layout=0.05, layout_steps=200
    ),
    perceptual=dict(
        type="losses/perceptual",
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        feature_scale=0.2,
        distance="l1",
        taps=("layer0", "layer1"),
        tap_weights=(1.0, 1.0),
    ),
)
data = dict(
    train=dict(
        _delete_=True,
        type="datasets/frames",
        root="data/video",
        image_size=_base_.image_size,
        pair_range=(1, 20),
        scene=True,
    ),
    transforms=[
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=10.0, scale=0.0, shift=0.0),
        ),
        dict(type="transforms/cut_and_paste", cropped=True, paste=0.4, scale=0.12, flip=False),
    ],
)
train = dict(
    iterations=700,
    batch_size=4,
    lr_factors=((0, 0.05), (20, 1.0), (280, 1.0), (700, 0.02)),
    panels_every=350,
    checkpoint_every=350,
)
