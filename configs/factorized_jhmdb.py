"""The factorized model on real people: landmarks, mask and background from unlabelled clips.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020; it has no results on JHMDB. As in factorized_bbc.py, the only loss is
the perceptual reconstruction of a frame from its Gaussian landmarks and from another frame.
Expects data/jhmdb/train/CLIP/*.png, square frames around one person. For a score, it expects labels
for some of them in data/jhmdb/fit.csv, and other clips in data/jhmdb/test with test.csv.
It downloads DINOv2-small (88 MB) and ResNet-18 (47 MB) once. Hardware: one CPU core, on which the
features of 3,000 frames take 10 minutes, and the training 12 more.
Differences from the paper:
- The pose encoder is a small head on frozen DINOv2 features, not a U-Net on the pixels. Its
  landmarks start at clusters of the foreground's features, and learn at a tenth of the rate. This
  start gives all of its accuracy: on JHMDB, training did not lower the error.
- Colours are not jittered, since each jittered image would need features of its own.
- The background network corrects the masked source instead of drawing it anew, the mask starts at a
  quarter instead of a half, and the foreground's colours are bounded.
- The perceptual loss compares the pixels and three stages of ResNet-18, each over its running mean,
  and not four taps of VGG-19 with fixed weights.
- Images have 64 pixels, not 128, and 16 landmarks, not 30. The networks are a quarter as wide or
  less, and the mask has half the resolution.
- It takes 1,000 steps of 4 pairs, each in both directions, with a learning rate that is twenty
  times as high and falls in the second half. There is no weight decay.
- A frame has four fixed sources, 5 to 40 frames before or after it.
- The regression has an intercept.
"""

image_size = 64
num_landmarks = 16
width = 8

model = dict(
    type="pipelines/reconstruction",
    symmetric_pairs=True,
    fit_encoder=True,
    encoder=dict(
        type="encoders/feature_head",
        encoder=dict(type="encoders/pretrained"),
        num_landmarks=num_landmarks,
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fitted"),
    rasterizer=dict(type="rasterizers/gaussian", image_size=image_size),
    appearance_encoder=dict(
        type="encoders/part_appearance",
        num_landmarks=num_landmarks,
        features=0,
        out_channels=16,
        stem_width=width,
        widths=(2 * width,),
    ),
    decoder=dict(
        type="decoders/spade",
        num_landmarks=num_landmarks,
        appearance_channels=16,
        width=2 * width,
        hidden=2 * width,
        tanh=True,
    ),
    compositor=dict(
        type="compositors/mask_blend",
        num_landmarks=num_landmarks,
        stem_width=width // 2,
        mask_widths=(width, width),
        background_widths=(width, width, width),
        mask_bias=-1.0,
        residual=True,
    ),
)
losses = dict(
    perceptual=dict(
        type="losses/perceptual",
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        taps=("input", "conv1_2", "conv2_2", "conv3_2"),
    ),
)
data = dict(
    train=dict(
        type="datasets/frames", root="data/jhmdb/train", image_size=image_size, pair_range=(5, 40)
    ),
    views=4,  # sources of each frame; its features are computed once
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
    transforms=[dict(type="transforms/both_ways")],
)
train = dict(
    iterations=1000,
    batch_size=4,
    lr=2e-3,
    betas=(0.9, 0.99),
    clip=1.0,
    amp=True,
    lr_factors=((0, 0.05), (50, 1.0), (500, 1.0), (1000, 0.02)),
    panels_every=500,
    checkpoint_every=250,
)
# At the full rate, the landmarks drift to whatever tells one clip from another.
optim_wrapper = dict(
    paramwise_cfg=dict(
        custom_keys={"encoder.linear": dict(lr_mult=0.1), "encoder.last": dict(lr_mult=0.1)}
    )
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression", intercept=True)))
