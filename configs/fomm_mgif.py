"""The first order motion model on MGIF, walking cartoon animals.

Paper: Siarohin et al., First Order Motion Model for Image Animation, NeurIPS 2019, and the official
configuration mgif-256, where all landmarks share one map of matrices; no numbers are reported.
Data: keypoint-zoo prepare mgif --raw FOLDER makes data/mgif from a gif per animal.
Iterations: 100 epochs of 25 passes over 900 training videos; that number is from memory, not from
our sources.
Hardware: not published; a GPU. The official batch of 36 is the total over all GPUs.
VGG19 is torchvision's.
Official checkpoint: keypoint-zoo pull fomm-mgif
Text differs: as listed in fomm_vox.py.
"""

_base_ = "fomm_bair.py"

model = dict(encoder=dict(jacobian="single"))
data = dict(
    train=dict(root="data/mgif"),
    test=dict(root="data/mgif"),
    transforms=[
        dict(type="transforms/flip_pair"),
        dict(type="transforms/tps_pair", driving_warp=dict(type="warps/zoom", scale=(0.9, 1.1))),
        dict(
            type="transforms/color_jitter",
            brightness=0.0,
            contrast=0.0,
            saturation=0.0,
            hue=0.5,
            pair=True,
        ),
        dict(
            type="transforms/second_view",
            padding="reflection",
            grid="corners",
            driving_warp=dict(type="warps/tps_l1", affine_sd=0.05, warp_sd=0.005),
        ),
    ],
)
train = dict(
    iterations=62_500, lr_factors=((37_500, 1.0), (37_500, 0.1), (56_250, 0.1), (56_250, 0.01))
)
