"""CycleGAN on VoxCeleb2.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, table 4, faces. This is the first stage of keypointgan_300w_cyclegan.py.
Data: as in keypointgan_voxceleb2.py.
Chosen here, not published: as in keypointgan_h36m_cyclegan.py, and 400 000 iterations. One GPU.
Text differs: as listed in keypointgan_h36m.py.
"""

_base_ = "keypointgan_voxceleb2.py"

image_critic_width = 16

del _base_.model.appearance_encoder
model = dict(
    through_bottleneck=False,
    decoder=dict(appearance_channels=0),
    prior_image_history=50,
    prior_image_size=_base_.image_size,
    prior_image_critic=dict(
        type="critics/conditional_image",
        width=image_critic_width,
        image_size=_base_.image_size,
        conditional=False,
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
