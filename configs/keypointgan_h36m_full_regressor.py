"""Pre-training of the skeleton regressor on the poses of Human3.6M, 17 joints.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, supplement F.2. It reports no error for this stage. The limbs drawn for 17 joints are not
published: these are the limbs of its Simplified Human3.6M between the 17 joints.
Data: data/h36m, as in keypointgan_h36m_full.py: the poses of the second halves of the training
videos, placed as their images are cropped.
Hardware: one small GPU; the paper states no hours.
Text differs: as listed in keypointgan_h36m_regressor.py.
"""

_base_ = "keypointgan_h36m_regressor.py"

num_landmarks = 17
edges = (
    *((1, 0), (2, 1), (3, 2), (4, 0), (5, 4), (6, 5), (8, 0)),
    *((10, 8), (11, 8), (12, 11), (13, 12), (14, 8), (15, 14), (16, 15)),
)

model = dict(
    rasterizer=dict(edges=edges), bottleneck=dict(encoder=dict(out_channels=num_landmarks))
)
data = dict(prior=dict(_delete_=True, type="datasets/poses", source="data/h36m", split="prior"))
