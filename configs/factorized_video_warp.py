"""A warped foreground over a sharp background, at the size of your picture; CPU is enough.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020. It has no results on such videos. The layers and their losses are
those of factorized_video.py, but the foreground is not decoded from appearance vectors: it is the
source's own pixels, moved as in fomm_mgif_warp.py.
Expects data/video: keypoint-zoo prepare video my.mp4 makes it, cropped to the subject. If its
masks show a view from above, in which the animal may point anywhere, rotation becomes 180.
The pixel error that training prints then stays high, since source and target are turned apart.
Other videos in data/other_video are reconstructed from their first frames and scored by L1; without
them, nothing is scored. To animate whole frames: keypoint-zoo animate --crop.
"""

image_size = 128
num_landmarks = 10
width = 16
motion_width = 24
rotation = 10.0  # degrees by which images are rotated to either side in training

model = dict(
    type="pipelines/motion_transfer",
    working_size=64,
    joint=True,
    # not encoders/anchored, whose landmarks keep to a side of the image when the subject turns
    encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=width),
    bottleneck=dict(type="bottlenecks/affine", num_landmarks=num_landmarks, temperature=0.33),
    motion=dict(
        type="motions/layered",
        num_landmarks=num_landmarks,
        width=motion_width,
        radius=0.5,
        prior_std=0.3,
    ),
    decoder=dict(
        type="decoders/layered", num_landmarks=num_landmarks, width=width, fill=False, opacity=True
    ),
    rasterizer=dict(
        type="rasterizers/gaussian", image_size=image_size, map_size=32, kernel="exponential"
    ),
    compositor=dict(type="compositors/opacity", num_landmarks=num_landmarks),
)
losses = dict(
    # once the landmarks tell head from tail
    layers=dict(type="losses/delayed", start=200, loss=dict(type="losses/layers")),
    on_moving=dict(type="losses/on_moving"),
    covering=dict(type="losses/covering"),
    equivariance=dict(type="losses/equivariance_points", weight=1.0),
)
data = dict(
    train=dict(type="datasets/frames", root="data/video", image_size=image_size, scene=True),
    test=dict(type="datasets/frames", root="data/other_video", image_size=image_size, pair="first"),
    optional=("test",),
    transforms=[
        # each frame turns on its own, since an animation may ask for any heading
        dict(
            type="transforms/tps_pair",
            source_warp=dict(type="warps/similarity", rotation=rotation),
            driving_warp=dict(type="warps/similarity", rotation=rotation),
        ),
        dict(
            type="transforms/second_view",
            driving_warp=dict(type="warps/similarity", rotation=rotation),
        ),
    ],
)
train = dict(
    iterations=1200,
    batch_size=8,
    lr=2e-3,
    muon=3.0,
    betas=(0.9, 0.99),
    clip=1.0,
    amp=True,
    ema=0.98,
    lr_factors=((480, 1.0), (1200, 0.02)),
    panels_every=500,
    checkpoint_every=500,
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), max_items=640)
