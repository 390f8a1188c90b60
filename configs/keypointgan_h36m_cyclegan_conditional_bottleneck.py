"""Conditional CycleGAN with the skeleton bottleneck: third row of KeypointGAN's ablation.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, table 4: 2.86 % of the image side (`macro` here). KeypointGAN with the second cycle and
the conditional image critic of supplement F.3.
Data: human_images.tar.gz of github.com/YutingZhang/lmdis-rep, unpacked to data/simple_h36m.
Chosen here, not published: weights of 10, a pool of 50 for D_X too, L1 cycle, 400 000 steps. 1 GPU.
Text differs: as listed in keypointgan_h36m.py.
"""

_base_ = "keypointgan_h36m.py"

image_critic_width = 16

model = dict(
    prior_image_history=50,
    prior_image_size=_base_.image_size,
    prior_image_critic=dict(
        type="critics/conditional_image", width=image_critic_width, image_size=_base_.image_size
    ),
    prior_cycle=True,
)
losses = dict(
    _delete_=True,
    perceptual=_base_.losses.perceptual,
    adversarial=_base_.losses.adversarial,
    critic=_base_.losses.critic,
    image_adversarial=dict(type="losses/adversarial", scores="image_critic", weight=10.0),
    image_critic=dict(type="losses/critic", scores="image_critic"),
    cycle=dict(type="losses/prior_cycle", weight=10.0),
    redraw=_base_.losses.redraw,
    points=_base_.losses.points,
)
