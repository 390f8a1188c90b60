"""Pre-training of the skeleton regressor on the poses of MPI-INF-3DHP, 28 joints.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, supplement F.2. It reports no error for this stage, and publishes neither the limbs it
draws nor how poses are placed: here limbs follow Human3.6M, and poses fill 60 to 90 % of the
height.
Data: keypoint-zoo prepare mpi_3dhp --raw FOLDER makes data/mpi_3dhp from annot.mat, with 28 joints.
Hardware: one small GPU; the paper states no hours.
Text differs: as listed in keypointgan_h36m_regressor.py.
"""

_base_ = "keypointgan_h36m_regressor.py"

num_landmarks = 28
edges = (
    *((23, 4), (24, 23), (25, 24), (27, 25), (18, 4), (19, 18), (20, 19), (22, 20)),
    *((5, 4), (7, 5), (9, 5), (10, 9), (11, 10), (14, 5), (15, 14), (16, 15)),
)

model = dict(
    rasterizer=dict(edges=edges), bottleneck=dict(encoder=dict(out_channels=num_landmarks))
)
data = dict(
    prior=dict(
        _delete_=True, type="datasets/poses", source="data/mpi_3dhp", split="prior", fit="box"
    )
)
