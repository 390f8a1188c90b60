"""The first order motion model with both losses of Lee et al., on VoxCeleb faces.

Paper: Lee et al., Unsupervised Landmark Detection for Video Generation: AKD 1.292 where fomm_vox.py
has 1.294, a gain of 0.002 pixels; no L1, no AED. It publishes neither code nor settings: everything
except these losses (equations 6 and 7, added without weights, as in its equation 5) is from
fomm_vox.py; sources are 1, 4 or 16 frames before their targets.
Data: as fomm_vox.py. The flow of real frames comes first, about 16 KB per frame and gap:
keypoint-zoo prepare flow fomm_vox_flow --estimator raft_small --weights torchvision. Without
RAFT: --estimator dis, and --cfg-options losses.flow.weights=None, which compares the motion field
instead. Hardware: that of fomm_vox.py; RAFT's cost per step was not measured.
Text differs: as listed in fomm_vox.py; equation 5 has the two losses alone (here FOMM's stay:
nothing else teaches what is far from landmarks, or the matrices); equations 6 and 7 as read in
losses/flow_agreement and losses/landmark_features.
"""

_base_ = "fomm_vox.py"

losses = dict(
    flow=dict(
        type="losses/flow_agreement",
        weights="torchvision",
        network="raft_small",
        weight=1.0,
        warmup=5000,
    ),
    features=dict(type="losses/landmark_features", weights="torchvision"),
)
data = dict(
    train=dict(
        _delete_=True,
        type="datasets/flow_pairs",
        gaps=(1, 4, 16),
        flow="data/vox_flow",
        stride=4,
        id_sampling=True,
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
