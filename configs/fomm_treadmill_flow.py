"""Animates a mouse on a treadmill: the first order motion model with the optical flow loss.

Paper: Lee et al., Unsupervised Landmark Detection for Video Generation. It has no results on this
recording. This is fomm_puppets.py with the loss of fomm_puppets_flow.py on estimated flow. It
starts from the detector of factorized_treadmill.py: in so short a run, the paper's detector misses
the paws. It learns from the first 700 frames of Lightning Pose's example video; the rest is cut
into ten clips, each reconstructed from its first frame.
Expects data/treadmill. This command prepares it, trains, and publishes the entry:
python tools/zoo/make_entry.py fomm-treadmill-flow RECORDINGS
"""

image_size = 64
num_landmarks = 10
width = 16
motion_width = 12

model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(
        type="encoders/anchored",
        num_landmarks=num_landmarks,
        encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=width),
    ),
    bottleneck=dict(
        type="bottlenecks/gaussian", covariance="fixed", variance=0.0025, temperature=0.33
    ),
    motion=dict(
        type="motions/dense_motion",
        num_landmarks=num_landmarks,
        stride=2,
        width=motion_width,
        max_width=8 * motion_width,
        depth=4,
        variance=0.005,
        radius=0.25,
        prior_std=0.12,
    ),
    decoder=dict(
        type="decoders/occlusion_aware",
        width=width,
        max_width=4 * width,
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
    flow=dict(type="losses/flow_agreement", weight=5.0, warmup=50),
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
)
train = dict(
    init=dict(encoder="factorized_treadmill"),
    groups=dict(detector=dict(lr=1e-4)),
    iterations=420,
    batch_size=8,
    lr=2e-3,
    betas=(0.5, 0.99),
    amp=True,
    ema=0.95,
    lr_factors=((280, 1.0), (420, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1"), psnr=dict(type="metrics/psnr")))
