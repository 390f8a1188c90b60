"""AutoLink, small, on generated puppets; no download.

Paper: He, Wandt and Rhodin, AutoLink: Self-supervised Learning of Human Skeletons and Object
Outlines by Linking Keypoints, NeurIPS 2022. It has no results on puppets.
About ten minutes on 2 CPU cores, by estimate; autolink_celeba.py has the published size.
"""

image_size = 64
num_landmarks = 16
width = 16

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/autolink", num_landmarks=num_landmarks, width=width),
    bottleneck=dict(type="bottlenecks/gaussian"),
    rasterizer=dict(
        type="rasterizers/edge_graph",
        num_landmarks=num_landmarks,
        image_size=image_size,
        thickness=5e-3,
        rate=64.0,
    ),
    appearance_encoder=dict(type="encoders/faded_image"),
    decoder=dict(type="decoders/inpainting_unet", width=width),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        weights="random",
        backbone="vgg16",
        width=16,
        relu=True,
        taps=("input", "conv1_2", "conv2_2", "conv3_3"),
        tap_weights=(1, 1, 1, 1),
        distance="l1",
    ),
)
data = dict(
    train=dict(type="datasets/puppets", split="train", image_size=image_size),
    fit=dict(type="datasets/puppets", split="train", seed=1, clips=64, image_size=image_size),
    val=dict(type="datasets/puppets", split="test", seed=1, clips=8, image_size=image_size),
    test=dict(type="datasets/puppets", split="test", clips=64, image_size=image_size),
    transforms=[dict(type="transforms/mask_patches", input_key="driving", cells=8, mask_ratio=0.8)],
)
train = dict(
    iterations=3000,
    batch_size=8,
    lr=1e-3,
    amp=True,
    panels_every=250,
    lr_factors=((2100, 1.0), (3000, 0.02)),
)
evaluate = dict(
    metrics=dict(regression=dict(type="metrics/regression")),
    max_items=640,
    fit_items=640,
)
