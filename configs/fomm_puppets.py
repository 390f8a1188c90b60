"""The first order motion model, small, on generated puppets; no download.

Paper: Siarohin et al., First Order Motion Model for Image Animation, NeurIPS 2019. It has no
results on puppets. It starts from the detector of factorized_puppets.py, which is trained first if
missing, and then takes twelve minutes on a CPU; fomm_vox.py has the published model and size.
Unlike the paper, so that a run this short moves all limbs: sixteen pretrained
landmarks; each rotates as its neighbours move around it, instead of by a matrix of its own; pixels
first follow the nearest landmark, and a motion mask marks those that belong to the background;
the moved source itself in the image where it is visible, an L1 loss on it (Monkey-Net's on BAIR),
and random filters in the perceptual loss. fomm_puppets_flow.py and its relatives have the paper's
detector.
"""

image_size = 64
num_landmarks = 16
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
    mask=dict(type="losses/motion_mask", weight=5.0),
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
)
data = dict(
    train=dict(type="datasets/puppets", split="train", image_size=image_size, scene=True),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(
        type="datasets/first_source",
        frame_dataset=dict(type="datasets/puppets", split="test", clips=32, image_size=image_size),
    ),
)
train = dict(
    init=dict(encoder="factorized_puppets"),
    groups=dict(detector=dict(lr=1e-4)),
    iterations=1400,
    batch_size=8,
    lr=2e-3,
    betas=(0.5, 0.99),
    amp=True,
    ema=0.99,
    lr_factors=((900, 1.0), (1400, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(
        l1=dict(type="metrics/l1"),
        regression=dict(type="metrics/regression"),
        jitter=dict(type="metrics/jitter"),
    ),
    fit_items=1000,
)
