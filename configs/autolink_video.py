"""AutoLink, small, on your own videos; CPU is enough.

Paper: He, Wandt and Rhodin, AutoLink: Self-supervised Learning of Human Skeletons and Object
Outlines by Linking Keypoints, NeurIPS 2022. It has no results on such videos; here it was measured
after 1.5 minutes only, with random filters (docs/results/accuracy.md, choosing without labels).
Expects data/video: keypoint-zoo prepare video my.mp4 makes it, cropped to the subject. Every frame
is an image of its own, so the camera may move. For a score, hand-labelled frames:
keypoint-zoo prepare video FRAMES --set annotations=points.csv --out data/labelled. A regressor from
landmarks to your points is fitted on the first half of each clip and scored on the second; without
them, nothing is scored.
autolink_celeba.py has the published size. Hardware: 2 CPU cores.
The perceptual loss downloads ResNet-18 once (47 MB); to train without it, on random filters:
--cfg-options losses.perceptual.weights=random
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
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        feature_scale=0.2,  # errors of the features about as large as those of the pixels
        taps=("input", "conv1_2", "conv2_2", "conv3_3"),
        tap_weights=(1, 1, 1, 1),
        distance="l1",
        # of the VGG that weights="random" or "torchvision" selects instead
        backbone="vgg16",
        width=16,
        relu=True,
    ),
)
data = dict(
    train=dict(type="datasets/frames", root="data/video", pair="same", image_size=image_size),
    fit=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        half="first",
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        half="second",
        labelled_only=True,
        pair="same",
    ),
    optional=("fit", "test"),
    transforms=[dict(type="transforms/mask_patches", input_key="driving", cells=8, mask_ratio=0.8)],
)
train = dict(
    iterations=3000,
    batch_size=8,
    lr=1e-3,
    amp=True,
    panels_every=250,
    checkpoint_every=250,
    lr_factors=((2100, 1.0), (3000, 0.02)),
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
