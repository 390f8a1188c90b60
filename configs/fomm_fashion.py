"""The first order motion model on the Fashion videos.

Paper: Siarohin et al., First Order Motion Model for Image Animation, NeurIPS 2019, and the official
configuration fashion-256; no numbers are reported.
Data: keypoint-zoo prepare fashion --raw FOLDER makes data/fashion from an mp4 or a folder of frames
per video.
Iterations: 100 epochs of 50 passes over 500 training videos; that number is from memory, not from
our sources.
Hardware: not published; a GPU. The official batch of 27 is the total over all GPUs.
VGG19 is torchvision's.
Official checkpoint: keypoint-zoo pull fomm-fashion
Text differs: as listed in fomm_vox.py.
"""

_base_ = "fomm_bair.py"

del _base_.model.image_critic.spectral
data = dict(
    train=dict(root="data/fashion"),
    test=dict(root="data/fashion"),
    transforms=[
        dict(type="transforms/flip_pair"),
        dict(
            type="transforms/color_jitter",
            brightness=0.0,
            contrast=0.0,
            saturation=0.0,
            hue=0.1,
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
    iterations=92_500,
    batch_size=27,
    total_batch_size=27,
    lr_factors=((55_500, 1.0), (55_500, 0.1), (83_250, 0.1), (83_250, 0.01)),
)
