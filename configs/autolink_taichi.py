"""AutoLink on Tai-Chi-HD.

Paper: He, Wandt and Rhodin, AutoLink: Self-supervised Learning of Human Skeletons and Object
Outlines by Linking Keypoints, NeurIPS 2022. Its score sums the errors of joints that another
network found; the dataset has none, so none is computed.
Data: keypoint-zoo prepare taichi --raw FOLDER makes data/taichi from an mp4 or a folder of frames
per chunk, called <video>#<start>#<end>.mp4.
10 landmarks and their thickness are those of a released model. All else as in autolink_celeba.py.
Hardware: one GPU, 16 GB or more; hours are not published.
Text differs: as listed in autolink_celeba.py.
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
        thickness=5e-4,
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
train = dict(
    iterations=20_001, batch_size=64, total_batch_size=64, lr=1e-4, amp=True, checkpoint_every=2000
)
