"""Pre-training of the skeleton regressor on the 7 points of Cat Head.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, supplement F.2. It reports no error for this stage, and does not publish the lines it
draws: here a triangle of eyes and mouth, and an arc over both ears.
Data: data/cat_head, as in keypointgan_cathead.py; the two ear tips of the nine points are left out,
as by Zhang et al.
Hardware: one small GPU; the paper states no hours.
Text differs: as listed in keypointgan_h36m_regressor.py.
"""

_base_ = "keypointgan_h36m_regressor.py"

num_landmarks = 7
edges = ((0, 1), (0, 2), (1, 2), (0, 3), (3, 4), (4, 5), (5, 6), (6, 1))

model = dict(
    rasterizer=dict(edges=edges), bottleneck=dict(encoder=dict(out_channels=num_landmarks))
)
data = dict(prior=dict(_delete_=True, type="datasets/poses", source="data/cat_head", split="prior"))
