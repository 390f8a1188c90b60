"""autolink_taichi of 0.7.0, by which its packages are checked and scored. Do not train it."""

image_size = 128
num_landmarks = 10
width = 64

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/autolink", num_landmarks=num_landmarks, width=width),
    bottleneck=dict(type="bottlenecks/gaussian", grid="corners"),
    rasterizer=dict(
        type="rasterizers/edge_graph",
        num_landmarks=num_landmarks,
        image_size=image_size,
        thickness=1e-3,
        rate=512.0,
        grid="corners",
    ),
    appearance_encoder=dict(type="encoders/faded_image"),
    decoder=dict(type="decoders/inpainting_unet", width=width),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        weights="torchvision",
        backbone="vgg16",
        relu=True,
        taps=("conv1_2", "conv2_2", "conv3_3", "conv4_3"),
        tap_weights=(1, 1, 1, 1),
        distance="l1",
        input_size=224,
    ),
)
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/taichi",
        split="train",
        pair="same",
        image_size=image_size,
    ),
    test=dict(
        type="datasets/frames", root="data/taichi", split="test", pair="same", image_size=image_size
    ),
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(type="transforms/mask_patches", input_key="driving", cells=16, mask_ratio=0.8),
    ],
    workers=8,
)
train = dict(iterations=20_001, batch_size=64, lr=1e-4, amp=True, checkpoint_every=2000)
