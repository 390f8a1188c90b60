"""DRNET's two encoders on KTH: a 24-dimensional pose, and the content of a clip.

Paper: Denton and Birodkar, Unsupervised Learning of Disentangled Representations from Video,
NeurIPS 2017, which shows curves; drnet_kth_forecast.py predicts frames.
Data: keypoint-zoo prepare kth --raw FOLDER --set test_persons=21-25 makes data/kth with the
paper's test persons. A set that was made for factorized_kth.py tests on 17 to 25 instead.
Recalled: 128 content dimensions, weights of 1 and 0.0001, Adam at 0.002. 180 000 iterations are our
choice. Hardware: one GPU.
Text differs: (recalled, no copy at hand) a VGG and a ResNet as encoders (here strided convolutions,
which it has for 64 pixels); cross-entropy for the discriminator (here least squares).
"""

image_size = 128
num_landmarks = 12
width = 64
content = 128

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
    pixel=dict(type="losses/pixel", distance="l2"),
    similarity=dict(type="losses/same_appearance", weight=1 / content),
    confusion=dict(type="losses/adversarial", scores="scene_critic", target=0.5, weight=1e-4),
    critic=dict(type="losses/critic", scores="scene_critic"),
)
data = dict(
    train=dict(type="datasets/frames", root="data/kth", split="train", image_size=image_size),
    test=dict(type="datasets/frames", root="data/kth", split="test", image_size=image_size),
    transforms=[dict(type="transforms/both_ways")],
    workers=8,
)
train = dict(
    iterations=180_000,
    batch_size=64,
    total_batch_size=64,
    lr=2e-3,
    betas=(0.5, 0.999),
    checkpoint_every=5000,
)
evaluate = dict(
    metrics=dict(psnr=dict(type="metrics/psnr"), ssim=dict(type="metrics/ssim")),
    crop="none",
    max_items=2000,
)
