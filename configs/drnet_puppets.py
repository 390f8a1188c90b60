"""DRNET's two encoders, small, on generated puppets; no download.

Paper: Denton and Birodkar, Unsupervised Learning of Disentangled Representations from Video,
NeurIPS 2017. It has no results on puppets. Ten minutes on a CPU; drnet_kth.py has the published
size, and drnet_puppets_forecast.py predicts frames.
"""

image_size = 64
num_landmarks = 5
width = 16
content = 64

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/embedding",
        out_channels=2 * num_landmarks,
        image_size=image_size,
        width=width,
    ),
    bottleneck=dict(type="bottlenecks/direction"),
    rasterizer=dict(type="rasterizers/coordinates"),
    appearance_encoder=dict(
        type="encoders/embedding", out_channels=content, image_size=image_size, width=width
    ),
    decoder=dict(
        type="decoders/embedding",
        pose_channels=2 * num_landmarks,
        appearance_channels=content,
        image_size=image_size,
        width=width,
    ),
    scene_critic=dict(type="critics/pair", in_channels=2 * num_landmarks),
)
losses = dict(
    pixel=dict(type="losses/pixel", distance="l2", weight=10.0),
    similarity=dict(type="losses/same_appearance", weight=1e-3),
    confusion=dict(type="losses/adversarial", scores="scene_critic", target=0.5, weight=1e-4),
    critic=dict(type="losses/critic", scores="scene_critic"),
)
data = dict(
    train=dict(type="datasets/puppets", split="train", image_size=image_size),
    fit=dict(type="datasets/puppets", split="train", image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(type="datasets/puppets", split="test", clips=64, image_size=image_size),
    transforms=[dict(type="transforms/both_ways")],
)
train = dict(
    iterations=2000,
    batch_size=8,
    lr=1e-3,
    betas=(0.5, 0.999),
    amp=True,
    ema=0.99,
    clip=1.0,
    lr_factors=((1400, 1.0), (2000, 0.02)),
    panels_every=500,
    checkpoint_every=500,
)
evaluate = dict(
    metrics=dict(psnr=dict(type="metrics/psnr"), regression=dict(type="metrics/regression")),
    max_items=640,
    fit_items=1000,
)
