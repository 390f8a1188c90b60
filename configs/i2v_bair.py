"""Image to video on BAIR robot pushing: a GRU moves the landmarks of monkeynet_bair.py.

Paper: Siarohin et al., Animating Arbitrary Objects via Deep Motion Transfer, CVPR 2019.
It reports an FID of 23.20 (SV2P 57.90, MoCoGAN 244.0); recalled, not checked, and not measured
here.
Data: as in monkeynet_bair.py, which is trained first if missing; clips of 30 frames.
The GRU sees the landmarks of one frame, mean and covariance, and then zeros, the first of them
before its first prediction, and moves them for 29 frames: these clips have no more. 1000 epochs of
5 000 clips, drawn here from all.
The published learning rate falls when the loss stalls for 50 epochs; here it falls linearly in the
second half.
Hardware: one GPU, minutes after the image model and its landmarks.
Text differs: as listed in monkeynet_taichi.py; Lee et al., who take this GRU over, predict "the
other 32 frames" (here the given one is counted).
"""

_base_ = "i2v_nemo.py"

model = dict(
    image_pipeline=dict(motion=dict(normaliser="sum"), rasterizer=dict(normaliser="sum")), steps=29
)
data = dict(
    train=dict(length=30, frame_dataset=dict(root="data/bair")),
    test=dict(length=30, frame_dataset=dict(root="data/bair")),
)
train = dict(
    init=dict(image_pipeline="monkeynet_bair:pipeline"),
    iterations=20_000,
    lr_factors=((10_000, 1.0), (20_000, 0.02)),
)
