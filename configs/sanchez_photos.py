"""A pretrained network, adapted without labels, small, on your own photographs; CPU is enough.

Paper: Sanchez and Tzimiropoulos, Object landmark discovery through unsupervised adaptation, NeurIPS
2019. The kernels of a core stay frozen, and one matrix per layer adapts them to IMM's task.
Smaller than sanchez_celeba.py: images of 64 pixels, and narrow networks on maps of 16, trained with
Muon. Landmarks start apart. The perceptual loss uses ResNet-18. The core is not a detector of
people, but the first two stages of ImageNet's ResNet-18, under a few random layers that are adapted
in the same way.
Expects data/photos, with the subject in the middle of each image; name another folder with
--cfg-options data.train.root=PATH. _base_/photos.py has the data, the scoring, and further
differences from the paper.
Hardware: one CPU core for about five minutes. It downloads ResNet-18 once (47 MB, Apache-2.0).
"""

_base_ = "imm_photos.py"

model = dict(
    encoder=dict(
        encoder=dict(
            _delete_=True,
            type="encoders/adapted",
            core=dict(
                type="encoders/pretrained_unet",
                num_landmarks=_base_.num_landmarks,
                layers=(1, 2),
                widths=(_base_.width, 3 * _base_.width // 2),
                attention_layers=0,
            ),
        ),
    ),
    bottleneck=dict(variance=0.01),
)
train = dict(iterations=1200, lr_factors=((0, 0.04), (60, 1.0), (480, 1.0), (1200, 0.01)))
