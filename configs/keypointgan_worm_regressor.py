"""Pre-training of the skeleton regressor for keypointgan_worm (KeypointGAN, supplement F.2).

Expects data/worm, as keypointgan_worm.py says. Two minutes on a CPU.
"""

_base_ = "keypointgan_video_regressor.py"

num_landmarks = 7
edges = ((0, 1), (1, 2), (2, 3), (3, 4), (4, 5), (5, 6))

model = dict(
    rasterizer=dict(edges=edges), bottleneck=dict(encoder=dict(out_channels=num_landmarks))
)
data = dict(prior=dict(source="data/worm/poses.csv", size=(128, 128)))
train = dict(iterations=1500, lr_factors=((750, 1.0), (1500, 0.05)))
