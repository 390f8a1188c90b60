"""Conditional CycleGAN with the skeleton bottleneck for 300-W: KeypointGAN's ablation on faces.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, table 4: 9.64 % of the inter-ocular distance. KeypointGAN with a second cycle and a
conditional image critic.
Data: as in keypointgan_300w.py. First stage:
keypointgan_voxceleb2_cyclegan_conditional_bottleneck.py.
Chosen here, not published: as in keypointgan_h36m_cyclegan_conditional_bottleneck.py, and 20 000
iterations. One GPU.
Text differs: as listed in keypointgan_h36m.py.
"""

_base_ = "keypointgan_300w_cyclegan.py"

model = dict(
    _delete_=True,
    type="pipelines/reconstruction",
    encoder=_base_.model.encoder,
    bottleneck=_base_.model.bottleneck,
    isolate_bottleneck=True,
    rasterizer=_base_.model.rasterizer,
    appearance_encoder=dict(
        type="encoders/stem", width=_base_.width, out_channels=8 * _base_.width
    ),
    decoder=dict(
        type="decoders/conditional",
        width=_base_.width,
        appearance_channels=8 * _base_.width,
        pose_encoder=dict(
            type="encoders/stem",
            takes="pose_image",
            width=_base_.width,
            out_channels=8 * _base_.width,
        ),
    ),
    prior=_base_.model.prior,
    prior_image_history=50,
    prior_image_size=_base_.image_size,
    prior_image_critic=dict(
        type="critics/conditional_image",
        width=_base_.image_critic_width,
        image_size=_base_.image_size,
    ),
    prior_cycle=True,
)
train = dict(init=dict(pipeline="keypointgan_voxceleb2_cyclegan_conditional_bottleneck"))
