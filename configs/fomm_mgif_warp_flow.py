"""Tests Lee et al.'s optical flow loss on MGif: a short run of a model that warps, with it.

Paper: Lee et al., Unsupervised Landmark Detection for Video Generation. It has no results on MGif,
and neither code nor settings are published. The model is that of fomm_mgif_warp.py. Sources are 1
to 8 frames from their targets, and flow is estimated by dense inverse search. Without the loss, on
the same pairs:
--cfg-options losses.flow.weight=0.0
Expects data/mgif: keypoint-zoo prepare mgif --raw DIR. In so short a run, the loss gains nothing.
Hardware: about two minutes on one CPU core with bfloat16.
"""

image_size = 64
num_landmarks = 24
layers = 2
width = 16
motion_width = 32

model = dict(
    type="pipelines/motion_transfer",
    working_size=64,
    joint=True,
    encoder=dict(
        type="encoders/anchored",
        num_landmarks=num_landmarks,
        encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=width),
    ),
    bottleneck=dict(type="bottlenecks/affine", num_landmarks=num_landmarks, temperature=0.33),
    motion=dict(
        type="motions/layered", num_landmarks=num_landmarks, layers=layers, width=motion_width
    ),
    decoder=dict(type="decoders/layered", num_landmarks=num_landmarks, layers=layers, width=width),
)
losses = dict(
    pixel=dict(type="losses/pixel", pooling=(1, 2, 8)),
    equivariance=dict(type="losses/equivariance_points", weight=0.2),
    flow=dict(type="losses/flow_agreement", weight=0.02, warmup=100),
)
data = dict(
    train=dict(
        type="datasets/flow_pairs",
        gaps=(1, 2, 4, 8),
        flow="dis",
        frame_dataset=dict(
            type="datasets/frames", root="data/mgif", split="train", image_size=image_size
        ),
    ),
    test=dict(
        type="datasets/frames", root="data/mgif", split="test", image_size=image_size, pair="first"
    ),
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/similarity")),
    ],
)
train = dict(
    iterations=300,
    batch_size=8,
    lr=2e-3,
    muon=3.0,
    betas=(0.9, 0.99),
    clip=1.0,
    amp=True,
    ema=0.95,
    lr_factors=((120, 1.0), (300, 0.02)),
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1"), jitter=dict(type="metrics/jitter")))
