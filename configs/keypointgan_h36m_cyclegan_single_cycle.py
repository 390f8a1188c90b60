"""CycleGAN without its second cycle: last row of KeypointGAN's ablation.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, table 4: 3.39 % of the image side (`macro` here). Auto-encoder with a pose image in the
middle and the pose prior: no source image, no keypoint bottleneck.
Data: human_images.tar.gz of github.com/YutingZhang/lmdis-rep, unpacked to data/simple_h36m.
Chosen here, not published: the regressor learns as in keypointgan_h36m.py and only reads the
points, the first cycle is perceptual, there is no image critic, 400 000 iterations. One GPU.
Text differs: as listed in keypointgan_h36m.py.
"""

_base_ = "keypointgan_h36m.py"

del _base_.model.appearance_encoder
model = dict(through_bottleneck=False, decoder=dict(appearance_channels=0))
