"""KeypointGAN with a conditional image critic, without the second cycle.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, supplement F.3 and figure 21. It says that second cycle and critic hurt, but has no
number for the critic alone; table 4 has 2.86 % for both and 2.73 % for neither.
Data: human_images.tar.gz of github.com/YutingZhang/lmdis-rep, unpacked to data/simple_h36m.
Chosen here, not published: its weight is 10, its pool of 50 as of D_Y, 400 000 steps. One GPU.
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
)
losses = dict(
    _delete_=True,
    perceptual=_base_.losses.perceptual,
    adversarial=_base_.losses.adversarial,
    critic=_base_.losses.critic,
    image_adversarial=dict(type="losses/adversarial", scores="image_critic", weight=10.0),
    image_critic=dict(type="losses/critic", scores="image_critic"),
    redraw=_base_.losses.redraw,
    points=_base_.losses.points,
)
