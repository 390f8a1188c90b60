"""Lee et al.'s method on talking heads: FOMM with the optical flow loss, small enough for a CPU.

Paper: Lee et al., Unsupervised Landmark Detection for Video Generation. It trains on VoxCeleb, and
publishes neither code nor settings. This model differs from FOMM as that of fomm_mgif_warp.py does.
Its landmarks come from a frozen ResNet-18, which is downloaded, and its flow from dense inverse
search. It takes no pixels from the driving clip. Without the loss, on the same pairs:
--cfg-options losses.flow.weight=0.0
Expects data/video: clips of at least 6 frames, each of one person's head and shoulders. The scores
in docs/results/animation.md are from 30 clips of 16 people. Then: keypoint-zoo animate.
Hardware: 25 minutes on one CPU core.
"""

image_size = 128
num_landmarks = 10
map_size = 64  # at 32, lips are two cells high, and move by half a cell

model = dict(
    type="pipelines/motion_transfer",
    working_size=128,
    joint=True,
    encoder=dict(
        type="encoders/anchored",
        num_landmarks=num_landmarks,
        radius=0.55,  # so that they start on the face
        # The flow loss only acts near the landmarks, so none returns to the lips once it has left.
        steps=800,
        encoder=dict(
            type="encoders/pretrained_unet",
            num_landmarks=num_landmarks,
            layers=(0, 1, 2),
            widths=(16, 32, 48),
            attention_layers=0,
            frozen_share=1.0,
        ),
    ),
    bottleneck=dict(type="bottlenecks/affine", num_landmarks=num_landmarks, temperature=0.33),
    motion=dict(
        type="motions/layered",
        num_landmarks=num_landmarks,
        layers=1,
        map_size=map_size,
        width=16,
        prior_std=0.1,
    ),
    decoder=dict(
        type="decoders/layered", num_landmarks=num_landmarks, layers=1, map_size=map_size, width=8
    ),
)
losses = dict(
    pixel=dict(type="losses/pixel", pooling=(1, 4)),
    equivariance=dict(type="losses/equivariance_points", weight=0.03),
    flow=dict(type="losses/flow_agreement", weight=0.2, variance=0.03),
)
data = dict(
    train=dict(
        type="datasets/flow_pairs",
        gaps=(3, 6, 12, 24),
        # Larger patches would cover both lips, and miss most of their motion.
        flow=dict(type="motions/dis_flow", patch_size=5, patch_stride=2, smoothness=10.0),
        frame_dataset=dict(type="datasets/frames", root="data/video", image_size=image_size),
    ),
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", scale=0.25, shift=0.12),
        ),
        dict(type="transforms/color_jitter", pair=True, hue=0.1),
        dict(type="transforms/second_view", driving_warp=dict(type="warps/similarity")),
    ],
)
train = dict(
    iterations=1600,
    batch_size=8,
    lr=2e-3,
    muon=3.0,
    betas=(0.9, 0.99),
    clip=1.0,
    amp=True,
    ema=0.98,
    lr_factors=((1000, 1.0), (1600, 0.02)),
    panels_every=400,
    checkpoint_every=400,
)
