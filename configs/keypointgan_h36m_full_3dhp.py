"""KeypointGAN on Human3.6M with MPI-INF-3DHP poses as prior.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, table 2: 18.94 px of the original crops over the 17 joints common to both, the mean of 15
activities (those are in table 6).
Data: images as in keypointgan_h36m_full.py, poses and limbs as in keypointgan_3dhp_regressor.py.
Hardware: one GPU; hours and iterations are not published; 400 000 is our choice.
Text differs: as listed in keypointgan_h36m.py; pairs before or after.
"""

_base_ = "keypointgan_h36m_full.py"

num_landmarks = 28
edges = (
    *((23, 4), (24, 23), (25, 24), (27, 25), (18, 4), (19, 18), (20, 19), (22, 20)),
    *((5, 4), (7, 5), (9, 5), (10, 9), (11, 10), (14, 5), (15, 14), (16, 15)),
)
flip_pairs = (
    *((8, 13), (9, 14), (10, 15), (11, 16), (12, 17)),
    *((18, 23), (19, 24), (20, 25), (21, 26), (22, 27)),
)

model = dict(
    bottleneck=dict(encoder=dict(out_channels=num_landmarks)),
    reference_bottleneck=dict(encoder=dict(out_channels=num_landmarks)),
    flip_pairs=flip_pairs,
    rasterizer=dict(edges=edges),
)
data = dict(prior=dict(source="data/mpi_3dhp", fit="box"))
train = dict(
    init=dict(
        bottleneck="keypointgan_3dhp_regressor",
        reference_bottleneck="keypointgan_3dhp_regressor:bottleneck",
    )
)
evaluate = dict(
    metrics=dict(
        direct=dict(
            flip_pairs=flip_pairs,
            landmarks=(4, 23, 24, 25, 18, 19, 20, 3, 5, 6, 7, 9, 10, 11, 14, 15, 16),
        )
    )
)
