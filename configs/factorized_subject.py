"""One subject before a still camera: its mask, its background, and its body in other poses; CPU.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020; factorized_kth.py has its own networks. This is the image model of
forecast_subject.py, and draws at the size of your picture: keypoint-zoo animate, swap and edit.
Expects data/video: a folder of clips with whole frames; name another with --cfg-options
data.train.frame_dataset.root=PATH. The subject should span a third of the frame's height or more.
It downloads DINOv2-small once (88 MB, Apache-2.0), which the trained model does not need.
Other videos in data/other_video are reconstructed from their first frames and scored by PSNR;
without them, nothing is scored. Hardware: one CPU core for 25 minutes.
Text differs: landmarks are the ellipses of regions, and can be absent. Masks are taught by
subtracting each clip's background, from which DINOv2's features remove the subject. The foreground
is the source's own pixels, warped and completed; the background is inpainted without a network. The
augmentation is cutting and pasting, not splines, and there is no perceptual or adversarial loss.
Without the factorization: --cfg-options model.compositor=None model.decoder.opacity=False
"""

image_size = 128
num_landmarks = 20
columns = 2  # in which the landmarks start, side by side; the rows suit an upright subject
width = 16

model = dict(
    type="pipelines/motion_transfer",
    working_size=image_size,
    joint=True,
    # the last map is the shadow's
    encoder=dict(
        type="encoders/light_unet", num_landmarks=num_landmarks + 1, width=width, levels=4
    ),
    bottleneck=dict(type="bottlenecks/regions", shadow=True),
    motion=dict(type="motions/regions"),
    decoder=dict(type="decoders/regions", num_landmarks=num_landmarks, width=width),
    rasterizer=dict(type="rasterizers/silhouette"),
    compositor=dict(type="compositors/inpaint", margin=1, texture=True),
)
losses = dict(
    pixel=dict(type="losses/pixel"),
    squared=dict(type="losses/pixel", distance="l2", weight=4.0),
    regions=dict(type="losses/regions", columns=columns),
)
data = dict(
    train=dict(
        type="datasets/backgrounds",
        frame_dataset=dict(type="datasets/frames", root="data/video", image_size=image_size),
        encoder=dict(type="encoders/pretrained"),
    ),
    test=dict(type="datasets/frames", root="data/other_video", image_size=image_size, pair="first"),
    optional=("test",),
    transforms=[dict(type="transforms/cut_and_paste", shadow=0.3)],
)
train = dict(
    iterations=2600,
    batch_size=8,
    lr=2e-3,
    muon=3.0,
    betas=(0.9, 0.99),
    clip=1.0,
    lr_factors=((0, 0.05), (20, 1.0), (1040, 1.0), (2600, 0.02)),
    panels_every=500,
    checkpoint_every=500,
)
evaluate = dict(metrics=dict(psnr=dict(type="metrics/psnr")), max_items=640)
