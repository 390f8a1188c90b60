"""AutoLink on aligned CelebA with 10 landmarks.

Paper: He, Wandt and Rhodin, AutoLink: Self-supervised Learning of Human Skeletons and Object
Outlines by Linking Keypoints, NeurIPS 2022: 3.54 % of the eye distance on MAFL.
Data: aligned CelebA and MAFL in data/celeba, as described in components/datasets/celeba.py. The
regressor is IMM's. The paper's faces in the wild (5.24 % with 8 landmarks) have no reader here.
The thickness is the official one for faces with 8 landmarks. The official AdamW also shrinks every
weight by 0.2 % in the whole run; that is left out. Mixed precision is bfloat16 here. The decoder
completes an image of which a fifth is left; it is not made to move a whole source.
Hardware: one GPU, 16 GB or more; hours are not published. VGG16 is torchvision's.
Text differs: not compared, no copy at hand; everything follows the official code.
"""

image_size = 128
num_landmarks = 10
width = 64

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/autolink", num_landmarks=num_landmarks, width=width, init="kaiming"
    ),
    bottleneck=dict(type="bottlenecks/gaussian", grid="corners"),
    rasterizer=dict(
        type="rasterizers/edge_graph",
        num_landmarks=num_landmarks,
        image_size=image_size,
        thickness=2.5e-3,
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
    train=dict(type="datasets/celeba", root="data/celeba", image_size=image_size),
    fit=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, split="mafl_train"),
    test=dict(type="datasets/celeba", root="data/celeba", image_size=image_size, split="mafl_test"),
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(type="transforms/mask_patches", input_key="driving", cells=16, mask_ratio=0.8),
    ],
    workers=8,
)
train = dict(
    iterations=20_001, batch_size=64, total_batch_size=64, lr=1e-4, amp=True, checkpoint_every=2000
)
evaluate = dict(
    metrics=dict(
        mafl=dict(type="metrics/regression", normaliser="eyes", origin="corner", eyes=(0, 1))
    ),
    crop="gt",
)
