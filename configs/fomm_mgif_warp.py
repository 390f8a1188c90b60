"""Animates cartoon animals sharply, on a CPU: motion is learned small and applied at any size.

Paper: Siarohin et al., First Order Motion Model for Image Animation, NeurIPS 2019; fomm_mgif.py is
its model. This one has more landmarks without affine maps, moves the source's own pixels in two
layers, and has neither a perceptual loss nor a critic. docs/results/papers.md has its scores.
Expects data/mgif: keypoint-zoo prepare mgif --raw DIR. The test clips are reconstructed from their
first frames, and scored at image_size; keypoint-zoo animate renders them at their own size.
Hardware: about 20 minutes on one CPU core with bfloat16.
"""

image_size = 128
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
    pixel=dict(type="losses/pixel", pooling=(1, 4, 16)),
    equivariance=dict(type="losses/equivariance_points", weight=0.2),
)
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/mgif",
        split="train",
        pair="random",
        image_size=image_size,
    ),
    test=dict(
        type="datasets/frames", root="data/mgif", split="test", image_size=image_size, pair="first"
    ),
    transforms=[
        dict(type="transforms/flip_pair"),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/similarity")),
    ],
)
train = dict(
    iterations=5000,
    batch_size=8,
    lr=2e-3,
    muon=3.0,
    betas=(0.9, 0.99),
    clip=1.0,
    amp=True,
    ema=0.99,
    lr_factors=((2000, 1.0), (5000, 0.02)),
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), max_items=640)
