"""CycleGAN without its second cycle on VoxCeleb2.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, table 4, faces. This is the first stage of keypointgan_300w_cyclegan_single_cycle.py.
Data: as in keypointgan_voxceleb2.py.
Chosen here, not published: as in keypointgan_h36m_cyclegan_single_cycle.py, and 400 000 iterations.
One GPU.
Text differs: as listed in keypointgan_h36m.py.
"""

_base_ = "keypointgan_voxceleb2.py"

del _base_.model.appearance_encoder
model = dict(through_bottleneck=False, decoder=dict(appearance_channels=0))
