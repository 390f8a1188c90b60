"""KeypointGAN on Simplified Human3.6M, as published.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, table 1: 2.73 % of the image side over 32 joints, mean of six activities (`macro`).
Data: human_images.tar.gz of github.com/YutingZhang/lmdis-rep, unpacked to data/simple_h36m.
Table 5, fewer poses: data.prior_size=5000 gives 2.92 %, 500 gives 3.30 %, 50 gives 4.05 %.
VGG19 is torchvision's; the official run used imagenet-vgg-verydeep-19.mat: give that file as
losses.perceptual.weights, with losses.perceptual.input_range=caffe.
Start: `keypoint-zoo pull keypointgan-h36m-regressor` installs the authors' regressor. Without it,
one is trained first, for 580 000 steps.
Hardware: one GPU; hours and iterations are not published; 400 000 is our choice.
Text differs: limbs by squared distance (here distance); weights 10 on eq 5 and 1 on eq 4 (10 and
10), 1 on eq 7 (0.9); plain VGG features (six taps with the pixels, without ReLU, each over its
running mean); no image pool (50); figure 17 without 1x1 merges and a convolution
longer; batch norm and 2-D distributions in eta (instance norm, a distribution per axis); a norm on
the first layer of figure 20 (none); pairs at random (0 to 1000 frames apart); scores called MSE
(mean distances). keypointgan_h36m_text.py is built as the text.
"""

image_size = 128
num_landmarks = 32
width = 32
critic_width = 64
edges = (
    *((1, 11), (2, 1), (3, 2), (5, 3), (6, 11), (7, 6), (8, 7), (10, 8)),
    *((13, 11), (15, 13), (17, 13), (18, 17), (19, 18), (25, 13), (26, 25), (27, 26)),
)
flip_pairs = (
    *((6, 1), (7, 2), (8, 3), (9, 4), (10, 5), (16, 24), (17, 25)),
    *((18, 26), (19, 27), (20, 28), (21, 29), (22, 30), (23, 31)),
)

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/image_to_skeleton", width=width),
    bottleneck=dict(
        type="bottlenecks/skeleton_regressor",
        grid="corners",
        encoder=dict(
            type="encoders/stem",
            takes="pose_image",
            width=width,
            norm="instance",
            out_channels=num_landmarks,
        ),
    ),
    isolate_bottleneck=True,
    reference_bottleneck=dict(
        type="bottlenecks/skeleton_regressor",
        grid="corners",
        encoder=dict(
            type="encoders/stem",
            takes="pose_image",
            width=width,
            norm="instance",
            out_channels=num_landmarks,
        ),
    ),
    flip_pairs=flip_pairs,
    rasterizer=dict(
        type="rasterizers/skeleton",
        edges=edges,
        image_size=image_size,
        sigma=0.2,
        squared=False,
        grid="corners",
    ),
    appearance_encoder=dict(type="encoders/stem", width=width, out_channels=8 * width),
    decoder=dict(
        type="decoders/conditional",
        width=width,
        appearance_channels=8 * width,
        pose_encoder=dict(
            type="encoders/stem", takes="pose_image", width=width, out_channels=8 * width
        ),
    ),
    prior=dict(
        type="priors/unpaired_poses",
        image_size=image_size,
        history=50,
        critic=dict(type="critics/multiscale_patch", width=critic_width, scales=3),
    ),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        weights="torchvision",
        relu=False,
        weight=10.0,
        taps=("input", "conv1_2", "conv2_2", "conv3_2", "conv4_2", "conv5_2"),
    ),
    adversarial=dict(type="losses/adversarial", weight=10.0),
    critic=dict(type="losses/critic"),
    redraw=dict(type="losses/redraw", weight=0.1),
    points=dict(type="losses/prior_points", weight=0.9),
)
data = dict(
    train=dict(type="datasets/simple_h36m", root="data/simple_h36m", image_size=image_size),
    prior=dict(type="datasets/simple_h36m", root="data/simple_h36m", role="prior"),
    test=dict(
        type="datasets/simple_h36m", root="data/simple_h36m", image_size=image_size, split="test"
    ),
    workers=8,
)
train = dict(
    iterations=400_000,
    batch_size=16,
    total_batch_size=16,
    lr=2e-4,
    betas=(0.5, 0.999),
    clip=1.0,
    checkpoint_every=5000,
    init=dict(
        bottleneck="keypointgan_h36m_regressor",
        reference_bottleneck="keypointgan_h36m_regressor:bottleneck",
    ),
    cudnn_benchmark=True,
)
evaluate = dict(
    metrics=dict(
        direct=dict(
            type="metrics/keypoint_error",
            flip_pairs=flip_pairs,
            activities=("waiting", "posing", "greeting", "directions", "discussion", "walking"),
        )
    ),
    crop="gt",
)
