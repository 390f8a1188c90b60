"""The stage in which a method's encoder learns the landmarks of the config in train.teacher.

It is no config of its own. registry/config/guided_start.py gives it the method's encoder and
bottleneck, the teacher, and the frames on which the teacher has been trained.
"""

rotation = 10.0  # degrees to either side; that of the teacher, if it has one

model = dict(type="pipelines/guided")
losses = dict(guide=dict(type="losses/guide"))
data = dict(
    # The teacher labels a few hundred frames of a few individuals, which must not be memorised.
    transforms=[
        dict(type="transforms/flip_pair", time=False, flip_pairs=()),
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/similarity", rotation=rotation, scale=0.15, shift=0.12),
        ),
        dict(
            type="transforms/color_jitter", brightness=0.3, contrast=0.3, saturation=0.4, hue=0.04
        ),
        dict(type="transforms/recolor"),
    ],
)
train = dict(
    iterations=1500,
    batch_size=8,
    lr=2e-3,
    muon=10.0,
    betas=(0.9, 0.99),
    clip=1.0,
    lr_factors=((0, 0.05), (20, 1.0), (450, 1.0), (1500, 0.01)),
    panels_every=500,
    checkpoint_every=500,
    measure_images=False,
)
