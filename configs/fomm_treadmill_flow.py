"""Animates a mouse on a treadmill: the first order motion model with the optical flow loss.

Paper: Lee et al., Unsupervised Landmark Detection for Video Generation. It has no results on this
recording. This is fomm_puppets_flow.py with estimated flow, on the first 700 frames of Lightning
Pose's example video. The rest is cut into ten clips, each reconstructed from its first frame.
Expects data/treadmill. This command prepares it, trains, and publishes the entry:
python tools/zoo/make_entry.py fomm-treadmill-flow RECORDINGS
"""

image_size = 64
num_landmarks = 10
width = 12

model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(
        type="encoders/keypoint_hourglass",
        num_landmarks=num_landmarks,
        stride=2,
        width=16,
        max_width=128,
        depth=4,
        padding=3,
    ),
    bottleneck=dict(type="bottlenecks/affine", num_landmarks=num_landmarks, temperature=0.5),
    motion=dict(
        type="motions/dense_motion",
        num_landmarks=num_landmarks,
        stride=2,
        width=width,
        max_width=8 * width,
        depth=4,
        variance=0.01,
    ),
    decoder=dict(
        type="decoders/occlusion_aware",
        width=16,
        max_width=64,
        num_down_blocks=1,
        blocks=3,
        blend=True,
    ),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        weights="random",
        width=16,
        relu=True,
        distance="l1",
        taps=("input", "conv1_1", "conv2_1", "conv3_1"),
        tap_weights=(10, 10, 10, 10),
        scales=(1, 0.5, 0.25),
    ),
    deformed=dict(type="losses/pixel", output_key="deformed", weight=10.0),
    equivariance=dict(type="losses/equivariance_points", weight=10.0),
    jacobian=dict(type="losses/equivariance_jacobian", weight=10.0),
    flow=dict(type="losses/flow_agreement", weight=5.0, warmup=200),
)
data = dict(
    train=dict(
        type="datasets/flow_pairs",
        gaps=(2, 4, 8, 16),
        flow="dis",
        frame_dataset=dict(
            type="datasets/frames", root="data/treadmill/train", image_size=image_size
        ),
    ),
    test=dict(
        type="datasets/first_source",
        frame_dataset=dict(
            type="datasets/frames", root="data/treadmill/test", image_size=image_size
        ),
    ),
    transforms=[
        dict(
            type="transforms/second_view",
            padding="reflection",
            driving_warp=dict(type="warps/tps_l1"),
        ),
    ],
)
train = dict(
    iterations=700,
    batch_size=8,
    lr=1e-3,
    betas=(0.5, 0.999),
    amp=True,
    ema=0.99,
    lr_factors=((450, 1.0), (700, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1"), psnr=dict(type="metrics/psnr")))
