"""Pre-training of the skeleton regressor for keypointgan_puppets (KeypointGAN, supplement F.2).

Needs no data. Less than a minute on 2 CPU cores; keypointgan_puppets.py runs it by itself.
Its section train is tuned for Muon. With another optimizer, or with train.fsdp, which Muon does not
support, the settings that you do not give are those of its base.
"""

_base_ = "keypointgan_video_regressor.py"

keypoint_names = None  # its keypoints and limbs are given here
num_landmarks = 15
edges = (
    *((0, 1), (1, 2), (1, 3), (3, 5), (5, 7), (1, 4), (4, 6)),
    *((6, 8), (0, 9), (9, 11), (11, 13), (0, 10), (10, 12), (12, 14)),
)

model = dict(
    rasterizer=dict(edges=edges), bottleneck=dict(encoder=dict(out_channels=num_landmarks))
)
data = dict(
    prior=dict(_delete_=True, type="datasets/puppets", split="prior", image_size=_base_.image_size)
)
train = dict(
    iterations=400,
    batch_size=16,
    lr=2e-2,
    muon=1.5,
    betas=(0.9, 0.99),
    lr_factors=((100, 1.0), (400, 0.02)),
)
