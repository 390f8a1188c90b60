"""The factorized model with the paper's own networks and loss, narrowed, on your own videos.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020. It has no results on such videos. This is factorized_bbc.py at half
the image size, with narrow networks, Muon as the optimizer, and ResNet-18 in the loss. It is the
config that keypoint-zoo compare trains. factorized_video.py has a decoder and losses of ours.
Expects data/video and, for a score, data/labelled, as factorized_video.py says.
The pose encoder starts from the landmarks of discovery_teacher.py, which is trained first and uses
no label. To start from random weights, as published: --cfg-options train.teacher=None
It downloads DINOv2-small (88 MB) for the teacher, and ResNet-18 (47 MB) for the loss. To train
with random filters in the loss: --cfg-options losses.perceptual.weights=random
Hardware: one CPU core for about half an hour.
"""

image_size = 64
num_landmarks = 16
width = 16
rotation = 10.0  # degrees by which images are rotated to either side in training

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/unet",
        num_landmarks=num_landmarks,
        stem_width=width // 4,
        widths=(4 * width, 2 * width, width),
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fitted"),
    rasterizer=dict(type="rasterizers/gaussian", image_size=image_size),
    appearance_encoder=dict(
        type="encoders/part_appearance",
        num_landmarks=num_landmarks,
        features=0,
        out_channels=16,
        stem_width=width // 4,
        widths=(width,),
        reduction="sum",
    ),
    decoder=dict(
        type="decoders/spade",
        num_landmarks=num_landmarks,
        appearance_channels=16,
        width=width,
        hidden=width // 2,
    ),
    compositor=dict(
        type="compositors/mask_blend",
        num_landmarks=num_landmarks,
        mask_down_widths=(width // 2, width, width),
        mask_widths=(width, width // 2),
        background_down_widths=(width // 2, width, 2 * width),
        background_widths=(2 * width, width, width // 2),
    ),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        taps=("input", "conv1_2", "conv2_2", "conv3_2"),
        width=16,  # of the VGG that weights="random" or "torchvision" selects instead
    ),
)
data = dict(
    train=dict(type="datasets/frames", root="data/video", image_size=image_size),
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
    transforms=[
        # the same for both frames, so that a few clips are not memorised
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=rotation),
        ),
        dict(type="transforms/color_jitter"),
    ],
)
train = dict(
    teacher="discovery_teacher",
    iterations=1500,
    batch_size=4,
    lr=2e-3,
    muon=10.0,
    betas=(0.9, 0.99),
    amp=True,
    ema=0.98,
    clip=1.0,
    lr_factors=((0, 0.05), (20, 1.0), (600, 1.0), (1500, 0.02)),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
