"""AutoLink on Simplified Human3.6M.

Paper: He, Wandt and Rhodin, AutoLink: Self-supervised Learning of Human Skeletons and Object
Outlines by Linking Keypoints, NeurIPS 2022: 2.76 % of the image side (recalled from a public list
of results, not checked). The official score is "oracle left/right" here: the left and right labels
of a frame, also of test frames, are exchanged where that lowers the error, and outliers are dropped
before the regressor is fitted again.
Data: human_images.tar.gz of github.com/YutingZhang/lmdis-rep, unpacked to data/simple_h36m, with
its background. Without it (use_mask=True) the authors train without mirroring and warn that
training may diverge.
16 landmarks are our choice; the thickness is that of the released model with 32.
Everything else as in autolink_celeba.py.
Hardware: one GPU, 16 GB or more; hours are not published.
Text differs: as listed in autolink_celeba.py.
Code differs: its list of left and right joints pairs joint 21 with 28 instead of 29, and leaves out
16 and 24; here these are pairs, too.
"""

image_size = 128
num_landmarks = 16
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
        thickness=7.5e-5,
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
        type="datasets/simple_h36m",
        root="data/simple_h36m",
        image_size=image_size,
        role="all",
        sample_window=(0, 0),
        sampling="frame",
        use_mask=False,
    ),
    fit=dict(
        type="datasets/simple_h36m",
        root="data/simple_h36m",
        image_size=image_size,
        role="all",
        sample_window=(0, 0),
        sampling="frame",
        use_mask=False,
    ),
    test=dict(
        type="datasets/simple_h36m",
        root="data/simple_h36m",
        image_size=image_size,
        split="test",
        use_mask=False,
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
evaluate = dict(
    metrics=dict(
        regression=dict(
            type="metrics/regression",
            origin="corner",
            flip_pairs=(
                (6, 1),
                (7, 2),
                (8, 3),
                (9, 4),
                (10, 5),
                (16, 24),
                (17, 25),
                (18, 26),
                (19, 27),
                (20, 28),
                (21, 29),
                (22, 30),
                (23, 31),
            ),
        )
    ),
    crop="gt",
)
