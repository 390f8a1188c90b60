"""The factorized model from random weights, for people who sign or gesture; CPU is enough.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020, with the idea of Lee et al. that landmarks must move with the flow.
Expects data/video: a folder of clips, each of one upright person who faces a static camera before a
plain background, and fills most of the frame; name another with --cfg-options data.train.root=PATH.
For a score, labelled frames in data/labelled, as factorized_video.py says.
Hardware: one CPU core for about ten minutes. Nothing is pretrained, and nothing is downloaded.
Differences from the paper:
- The encoder is small, and seeks each landmark near an anchor. It sees randomly changed colours.
- The landmarks give a few masks, each of which is filled with its mean colour in the source. Their
  sum is the person's mask. The background is inpainted, and the loss compares pixels.
- The source is two frames away, and the landmarks must move with the optical flow and the warps.
- The first six landmarks are drawn to what moves, so they find the forearms and the hands.
For another number of landmarks, at least six, give as many anchors, or anchors=None for a spiral.
"""

image_size = 96
num_landmarks = 26
width = 32
anchors = (
    *((0.3, 0.1), (-0.3, 0.1), (0.3, 0.3), (-0.3, 0.3), (0.3, 0.5), (-0.3, 0.5)),  # for the arms
    *((0.12, -0.6), (0.12, -0.3), (0.12, 0.0), (0.12, 0.3), (0.12, 0.6)),
    *((-0.12, -0.6), (-0.12, -0.3), (-0.12, 0.0), (-0.12, 0.3), (-0.12, 0.6)),
    *((0.42, -0.6), (0.42, -0.3), (0.42, 0.0), (0.42, 0.3), (0.42, 0.6)),
    *((-0.42, -0.6), (-0.42, -0.3), (-0.42, 0.0), (-0.42, 0.3), (-0.42, 0.6)),
)

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(
        type="encoders/anchored",
        num_landmarks=num_landmarks,
        anchors=anchors,
        strength=3.0,
        final_strength=3.0,
        encoder=dict(type="encoders/coarse", num_landmarks=num_landmarks, width=width, deep=True),
    ),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", variance=0.02),
    rasterizer=dict(
        type="rasterizers/part_masks",
        num_landmarks=num_landmarks,
        width=width,
        rasterizer=dict(
            type="rasterizers/gaussian", image_size=image_size, stride=4, kernel="exponential"
        ),
    ),
    appearance_encoder=dict(type="encoders/part_colors"),
    decoder=dict(type="decoders/part_colors", image_size=image_size, out_channels=4),
    compositor=dict(type="compositors/inpaint", margin=1),
)
losses = dict(
    pixel=dict(type="losses/pixel", weight=4.0, pooling=(4,)),
    flow=dict(type="losses/flow_points", weight=4.0, squared=False, variance=0.001, warmup=600),
    moving=dict(type="losses/mask_likelihood", landmarks=(0, 1, 2, 3, 4, 5), weight=0.05),
    concentration=dict(
        type="losses/delayed", start=400, loss=dict(type="losses/concentration", weight=0.02)
    ),
)
data = dict(
    train=dict(
        type="datasets/flow_pairs",
        frame_dataset=dict(type="datasets/frames", root="data/video", image_size=image_size),
        gaps=(2,),
        flow=dict(type="motions/dis_flow"),
        stride=4,
        moving_share=0.5,
    ),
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
        dict(type="transforms/flow_mask"),
        dict(type="transforms/flip_pair", time=False),
        dict(
            type="transforms/tps_pair",  # apart, or the background could copy a person at rest
            source_warp=dict(type="warps/similarity", rotation=8.0, scale=0.18, shift=0.14),
            driving_warp=dict(type="warps/similarity", rotation=8.0, scale=0.18, shift=0.14),
        ),
        dict(type="transforms/recolor"),
    ],
)
train = dict(
    iterations=5000,
    batch_size=8,
    lr=5e-3,
    betas=(0.9, 0.99),
    muon=4.0,
    lr_factors=((0, 0.04), (100, 1.0), (2000, 1.0), (5000, 0.01)),
    panels_every=1000,
    checkpoint_every=1000,
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression")))
