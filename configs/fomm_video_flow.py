"""FOMM with the optical flow loss of Lee et al., small, on your own videos; CPU is enough to try.

Paper: Lee et al., Unsupervised Landmark Detection for Video Generation. It has no results on such
videos, and publishes neither code nor settings. The model and the other losses are fomm_video.py's,
at half its image size, with a narrower encoder and with Muon as the optimizer.
Expects data/video, as fomm_video.py says. Sources are 2, 4 or 8 frames before their targets, and
OpenCV's DIS estimates the flow between them. For a score, labelled frames in data/labelled, as
factorized_video.py says. Without the flow loss, on the same pairs: --cfg-options losses.flow=None
Text differs: the loss compares the model's own motion with the flow, and so needs no RAFT. The
paper's second loss, on features around the landmarks, is left out; fomm_vox_flow.py has both.
The encoder starts from the landmarks of discovery_teacher.py, which is trained first and uses
neither labels nor flow. To start from random weights: --cfg-options train.teacher=None
It downloads DINOv2-small (88 MB) for the teacher, and ResNet-18 (47 MB) for the perceptual loss.
Hardware: one CPU core for about half an hour.
"""

_base_ = "fomm_video.py"

image_size = 64

model = dict(encoder=dict(stride=2, width=16, max_width=128), motion=dict(stride=2))
losses = dict(
    perceptual=dict(scales=(1, 0.5)),
    flow=dict(type="losses/flow_agreement", weight=5.0, warmup=100),
)
data = dict(
    _delete_=True,
    train=dict(
        type="datasets/flow_pairs",
        frame_dataset=dict(type="datasets/frames", root="data/video", image_size=image_size),
        gaps=(2, 4, 8),
        flow="dis",
        stride=2,
    ),
    fit=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        half="first",
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        half="second",
        labelled_only=True,
        pair="same",
    ),
    optional=("fit", "test"),
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(
            type="transforms/color_jitter",
            brightness=0.1,
            contrast=0.1,
            saturation=0.1,
            hue=0.1,
            pair=True,
        ),
        dict(
            type="transforms/second_view",
            padding="reflection",
            driving_warp=dict(type="warps/tps_l1"),
        ),
    ],
)
train = dict(
    teacher="discovery_teacher",
    batch_size=4,
    lr=2e-3,
    muon=10.0,
    betas=(0.9, 0.99),
    clip=1.0,
    ema=0.98,
)
evaluate = dict(_delete_=True, metrics=dict(regression=dict(type="metrics/regression")))
