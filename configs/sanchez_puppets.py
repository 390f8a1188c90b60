"""A pretrained detector, adapted without annotation, on generated puppets.

Paper: Sanchez and Tzimiropoulos, Object landmark discovery through unsupervised adaptation, NeurIPS
2019. It has no results on puppets. No download; ten minutes on a CPU. The detector is
hourglass_puppets.py, which learned from annotated puppets in front of still backgrounds and is
trained first if missing; here the background moves, and nothing is annotated. Landmarks need not
stay what they were, so only a regression from them is scored. The paper's detector comes from other
objects; on puppets, the one that it starts from is better. sanchez_celeba.py has the published
size.
"""

image_size = 64
num_landmarks = 15
width = 32

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/adapted",
        core=dict(
            type="encoders/stacked_hourglass",
            num_landmarks=num_landmarks,
            stacks=2,
            width=width,
            stride=2,
        ),
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.04),
    rasterizer=dict(
        type="rasterizers/gaussian", image_size=image_size, stride=8, kernel="exponential"
    ),
    appearance_encoder=dict(type="encoders/imm", width=16),
    decoder=dict(
        type="decoders/imm",
        num_landmarks=num_landmarks,
        width=16,
        appearance_channels=128,
        white_level=1.0,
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
    ),
    equivariance=dict(type="losses/equivariance_points", weight=1.0),
)
data = dict(
    train=dict(type="datasets/puppets", split="train", image_size=image_size, background="moving"),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size, background="moving"),
    val=dict(
        type="datasets/puppets",
        split="test",
        seed=1,
        clips=8,
        image_size=image_size,
        background="moving",
    ),
    test=dict(
        type="datasets/puppets", split="test", clips=64, image_size=image_size, background="moving"
    ),
    transforms=[dict(type="transforms/second_view", driving_warp=dict(type="warps/tps_offsets"))],
)
train = dict(
    init={"encoder.core": "hourglass_puppets:encoder"},
    iterations=1200,
    batch_size=8,
    lr=1e-3,
    betas=(0.5, 0.99),
    amp=True,
    ema=0.99,
    clip=1.0,
    lr_factors=((800, 1.0), (1200, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(regression=dict(type="metrics/regression")),
    max_items=640,
    fit_items=1000,
)
