"""Image to video on Tai-Chi videos: a GRU moves the landmarks of monkeynet_taichi.py.

Paper: Siarohin et al., Animating Arbitrary Objects via Deep Motion Transfer, CVPR 2019.
It reports an FID of 19.75 (MoCoGAN 54.83); recalled, not checked, and not measured here.
Data: as in monkeynet_taichi.py, which is trained first if missing; clips of 32 frames.
The GRU sees the landmarks of one frame, mean and covariance, and then zeros, the first of them
before its first prediction, and moves them for 31 frames. 1000 epochs of 3 288 clips (from memory).
The published learning rate falls when the loss stalls for 50 epochs; here it falls linearly in the
second half.
Hardware: one GPU, minutes after the image model and its landmarks.
Text differs: as listed in monkeynet_taichi.py; Lee et al., who take this GRU over, predict "the
other 32 frames" (here the given one is counted).
"""

_base_ = "i2v_nemo.py"

model = dict(
    image_pipeline=dict(
        encoder=dict(max_width=1024), motion=dict(max_width=1024), decoder=dict(max_width=1024)
    )
)
data = dict(
    train=dict(frame_dataset=dict(root="data/taichi64")),
    test=dict(frame_dataset=dict(root="data/taichi64")),
)
train = dict(
    init=dict(image_pipeline="monkeynet_taichi:pipeline"),
    iterations=13_000,
    lr_factors=((6_500, 1.0), (13_000, 0.02)),
)
