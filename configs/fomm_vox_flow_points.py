"""The first order motion model whose landmarks follow optical flow, on VoxCeleb faces.

Paper: Lee et al., Unsupervised Landmark Detection for Video Generation: AKD 1.292 where fomm_vox.py
has 1.294, a gain of 0.002 pixels; no L1, no AED. It publishes neither code nor settings: everything
except the loss is from fomm_vox.py; sources are 1, 4 or 16 frames before their targets.
The loss is on the landmarks themselves: the paper's aim, in the form of Zhang et al. 2018.
Data: as fomm_vox.py. The flow of real frames comes first, about 16 KB per frame and gap:
keypoint-zoo prepare flow fomm_vox_flow_points. Hardware: that of fomm_vox.py.
Text differs: as listed in fomm_vox.py; equation 5 has two losses alone (here FOMM's stay); equation
6 compares images (points that follow the flow); equation 7 (left out, see fomm_vox_flow.py).
"""

_base_ = "fomm_vox.py"

losses = dict(flow=dict(type="losses/flow_points", weight=10.0, warmup=5000))
data = dict(
    train=dict(
        _delete_=True,
        type="datasets/flow_pairs",
        gaps=(1, 4, 16),
        flow="data/vox_flow",
        stride=4,
        frame_dataset=dict(
            type="datasets/frames", root="data/vox", split="train", image_size=_base_.image_size
        ),
    ),
    transforms=[
        dict(type="transforms/flip_pair", time=False),
        dict(
            type="transforms/color_jitter",
            brightness=0.1,
            contrast=0.1,
            saturation=0.1,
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
