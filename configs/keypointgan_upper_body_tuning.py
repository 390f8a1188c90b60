"""keypointgan-upper-body, tuned on further clips of people without a label.

keypoint-zoo train keypointgan-upper-body --data clips runs this config. The model's search crops
the clips. The losses are those of keypointgan_upper_body.py, with the poses of its package, but
the prior has little weight.
Expects data/video: a video, or a folder of clips.
It downloads DINOv2-small once (88 MB, Apache-2.0). Hardware: one CPU core for about 25 minutes.
"""

_base_ = "keypointgan_upper_body.py"

model = dict(align_prior=True)  # a crop stays within its frame, so it may be a tight one
# Real people differ from the generated poses, so a strong prior would pull the points off them.
losses = dict(adversarial=dict(weight=0.002), centre=None, flow=dict(warmup=0))
data = dict(
    _delete_=True,
    finder=dict(type="detectors/usual_pose", model="keypointgan-upper-body"),
    train=dict(
        type="datasets/flow_pairs",
        frame_dataset=dict(
            type="datasets/frames", root="data/video", image_size=_base_.image_size, fit="pad"
        ),
        gaps=(2,),
        flow="dis",
        stride=4,
        moving_share=0.5,
    ),
    train_size=600,
    views=1,
    prior=dict(type="datasets/model_poses", model="keypointgan-upper-body", mirror=True),
    transforms=_base_.data.transforms,
)
train = dict(
    init=dict(pipeline="keypointgan-upper-body"),
    iterations=400,
    lr=2e-3,
    lr_factors=((0, 0.04), (40, 1.0), (120, 1.0), (400, 0.01)),
    panels_every=400,
    checkpoint_every=400,
)
