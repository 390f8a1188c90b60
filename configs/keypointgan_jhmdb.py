"""KeypointGAN on real people: named joints from unlabelled clips and unpaired motion capture.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020; it has no results on JHMDB. The five losses, their weights, the skeleton bottleneck and
the conditional reconstruction are those of keypointgan_h36m.py.
Expects data/jhmdb/train/CLIP/*.png, square frames around one person, and data/jhmdb/poses.csv:
other people's poses in squares of 256 pixels. Their points are the left and right shoulder, elbow,
wrist, hip, knee and ankle, and then the top of the head. For a score, it expects the first twelve
in data/jhmdb/test.csv for frames in data/jhmdb/test, and in fit.csv for the baselines.
It downloads DINOv2-small (88 MB) and ResNet-18 (47 MB) once. Hardware: one CPU core, on which the
features of 3,000 frames take 10 minutes, and the training 10 more.
Differences from the paper:
- The encoder is a small head on frozen DINOv2 features, not a network trained on the pixels.
- The decoder is a U-Net over the source image and the skeleton. The paper's encodes both and has no
  skip connections, which takes much longer to learn a background.
- All poses of the prior face the camera, since a skeleton image does not show front or back. Left
  therefore means the right of the image, and no frozen regressor corrects it.
- The perceptual loss compares the pixels and three stages of ResNet-18, not six taps of VGG-19.
- Images have 64 pixels, not 128. The regressor is 8 wide, not 32. The critic is 24 wide, not 64,
  and has two scales, not three.
- It takes 1,500 steps of 4 pairs, not hundreds of thousands of 16. The learning rate is five times
  as high and falls in the second half, and the weights are averaged.
- A frame has four fixed sources, 5 to 40 frames away. The paper draws them from 1,000 frames.
"""

image_size = 64
num_landmarks = 15
width = 8
regressor_width = 8
critic_width = 24
edges = (
    *((13, 12), (13, 0), (0, 2), (2, 4), (13, 1), (1, 3), (3, 5)),
    *((13, 14), (14, 6), (6, 8), (8, 10), (14, 7), (7, 9), (9, 11)),
)
flip_pairs = ((0, 1), (2, 3), (4, 5), (6, 7), (8, 9), (10, 11))

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/conv_head",
        backbone=dict(type="encoders/pretrained"),
        out_channels=1,
        width=96,
        upsamplings=2,
    ),
    bottleneck=dict(
        type="bottlenecks/skeleton_regressor",
        encoder=dict(
            type="encoders/stem",
            takes="pose_image",
            width=regressor_width,
            norm="instance",
            out_channels=num_landmarks,
        ),
    ),
    isolate_bottleneck=True,
    rasterizer=dict(type="rasterizers/skeleton", edges=edges, image_size=image_size),
    appearance_encoder=dict(type="encoders/faded_image"),
    decoder=dict(type="decoders/inpainting_unet", width=width),
    prior=dict(
        type="priors/unpaired_poses",
        image_size=image_size,
        critic=dict(type="critics/multiscale_patch", width=critic_width, scales=2),
    ),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        weight=10.0,
        taps=("input", "conv1_2", "conv2_2", "conv3_2"),
    ),
    adversarial=dict(type="losses/adversarial", weight=10.0),
    critic=dict(type="losses/critic"),
    redraw=dict(type="losses/redraw", weight=0.1),
    points=dict(type="losses/prior_points", weight=0.9),
)
data = dict(
    train=dict(
        type="datasets/frames", root="data/jhmdb/train", image_size=image_size, pair_range=(5, 40)
    ),
    views=4,  # sources of each frame; its features are computed once
    prior=dict(
        type="datasets/poses",
        source="data/jhmdb/poses.csv",
        size=(256, 256),
        midpoints=(("neck", 0, 1), ("pelvis", 6, 7)),
        flip_pairs=flip_pairs,
        facing_camera=True,
    ),
    fit=dict(
        type="datasets/frames",
        root="data/jhmdb/train",
        image_size=image_size,
        annotations="data/jhmdb/fit.csv",
        labelled_only=True,
        pair="same",
    ),
    test=dict(
        type="datasets/frames",
        root="data/jhmdb/test",
        image_size=image_size,
        annotations="data/jhmdb/test.csv",
        labelled_only=True,
    ),
    optional=("fit", "test"),
)
train = dict(
    iterations=1500,
    batch_size=4,
    lr=1e-3,
    betas=(0.5, 0.999),
    clip=1.0,
    amp=True,
    ema=0.99,
    lr_factors=((750, 1.0), (1500, 0.02)),
    init=dict(bottleneck="keypointgan_jhmdb_regressor"),
    panels_every=500,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(
        direct=dict(
            type="metrics/keypoint_error",
            landmarks=(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11),
            flip_pairs=flip_pairs,
        )
    )
)
