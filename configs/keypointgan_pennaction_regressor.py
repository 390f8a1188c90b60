"""Pre-training of the skeleton regressor on the poses of Penn Action, 13 joints and a neck.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, supplement F.2. It reports no error for this stage, and publishes neither the limbs it
draws nor how poses are placed: here limbs meet in a neck between the shoulders, and poses are
placed as the images are cropped.
Data: data/penn_action, as in keypointgan_pennaction.py.
Hardware: one small GPU; the paper states no hours.
Text differs: as listed in keypointgan_h36m_regressor.py.
"""

_base_ = "keypointgan_h36m_regressor.py"

num_landmarks = 14
edges = (
    *((0, 13), (1, 13), (3, 1), (5, 3), (2, 13), (4, 2), (6, 4)),
    *((7, 13), (9, 7), (11, 9), (8, 13), (10, 8), (12, 10)),
)

model = dict(
    rasterizer=dict(edges=edges), bottleneck=dict(encoder=dict(out_channels=num_landmarks))
)
data = dict(
    prior=dict(
        _delete_=True,
        type="datasets/poses",
        source="data/penn_action",
        split="prior",
        midpoints=(("neck", "left_shoulder", "right_shoulder"),),
    )
)
