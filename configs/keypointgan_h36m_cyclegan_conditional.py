"""CycleGAN with a conditional generator: second row of KeypointGAN's ablation.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, table 4: 3.60 % of the image side (`macro` here). As keypointgan_h36m_cyclegan.py, but
the decoder and the image critic also see the source image.
Data: human_images.tar.gz of github.com/YutingZhang/lmdis-rep, unpacked to data/simple_h36m.
Chosen here, not published: the regressor learns as in keypointgan_h36m.py and only reads the
points, a perceptual first cycle, weights of 10, a pool of 50 for D_X too, 400 000 steps. 1 GPU.
Text differs: as listed in keypointgan_h36m.py.
"""

_base_ = "keypointgan_h36m.py"

image_critic_width = 16

model = dict(
    through_bottleneck=False,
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
