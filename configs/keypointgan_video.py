"""KeypointGAN, small, on your own videos of any object, with a prior of poses that you provide.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020. It has no results on such videos.
Expects data/video: keypoint-zoo prepare video my.mp4 makes it, cropped to the subject. And in
data/poses, typical poses of such animals, from other recordings or simulated, at least hundreds:
any annotated set that keypoint-zoo prepare makes, with the same crops. The names and limbs come
from the poses, and limbs that the file does not state are guessed. To choose others:
--cfg-options edges="((0,1),(1,2),(2,3),(3,4))"
A CSV (also DeepLabCut's) does not contain the size of its images:
--cfg-options data.prior.source=poses.csv data.prior.size=640,480
If the poses are placed differently in their images than in yours: data.prior.fit=box.
For a score, frames with these points in data/labelled, as factorized_video.py says; without them,
nothing is scored.
The encoder starts from the keypoints of keypointgan_teacher.py, which is trained first and uses no
label. To start from random weights, as published: --cfg-options train.teacher=None
Differs from the paper: narrow networks, Muon as the optimizer, ResNet-18 in the perceptual loss,
and an adversarial weight of 1 in place of 10, at which the critic pulls the keypoints off the body.
It downloads DINOv2-small (88 MB) for the teacher, and ResNet-18 (47 MB) for the loss. To train
with random filters in the loss: --cfg-options losses.perceptual.weights=random
Hardware: one CPU core for about 40 minutes.
"""

image_size = 64
keypoint_names = "prior"  # which also sets num_landmarks, and the empty edges
num_landmarks = 4
width = 12
encoder_width = 8
regressor_width = 8
critic_width = 8
edges = ()

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/image_to_skeleton", width=encoder_width),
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
        # of the VGG that weights="random" or "torchvision" selects instead
        width=16,
    ),
    adversarial=dict(type="losses/adversarial", weight=1.0),
    critic=dict(type="losses/critic"),
    redraw=dict(type="losses/redraw", weight=0.1),
    points=dict(type="losses/prior_points", weight=0.9),
)
data = dict(
    # the same warp and colours for both frames avoid memorising a few clips
    transforms=[
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(
                type="warps/tps_gaussian",
                rotation_sd=5.0,
                scale_sd=0.05,
                translation_sd=0.05,
                warp_sd=(0.0, 0.0005),
            ),
        ),
        dict(
            type="transforms/color_jitter",
            brightness=0.3,
            contrast=0.3,
            saturation=0.4,
            hue=0.1,
            pair=True,
        ),
    ],
    train=dict(type="datasets/frames", root="data/video", image_size=image_size),
    prior=dict(type="datasets/poses", source="data/poses", skeleton="auto"),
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
)
train = dict(
    teacher="keypointgan_teacher",
    iterations=2000,
    batch_size=4,
    lr=2e-3,
    muon=10.0,
    betas=(0.7, 0.99),
    clip=1.0,
    amp=True,
    ema=0.9,
    lr_factors=((800, 1.0), (2000, 0.02)),
    init=dict(bottleneck="keypointgan_video_regressor"),
    panels_every=250,
    checkpoint_every=250,
)
evaluate = dict(
    metrics=dict(
        direct=dict(type="metrics/keypoint_error"), regression=dict(type="metrics/regression")
    )
)
