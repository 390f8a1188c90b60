"""The first order motion model on VoxCeleb faces, with a critic that sees the landmarks.

Paper: Siarohin et al., First Order Motion Model for Image Animation, NeurIPS 2019. It describes
only fomm_vox.py; this is the official configuration vox-adv-256; no numbers are reported.
Data: as fomm_vox.py.
Iterations: 150 epochs of 75 passes at batch size 36, where fomm_vox.py has 100 at 40; the rate is
unchanged.
Hardware: two GPUs for two to three days, according to the authors. The official batch of 36 is the
total over all GPUs. VGG19 is torchvision's.
Official checkpoint: keypoint-zoo pull fomm-vox-adv
Text differs: as listed in fomm_vox.py.
"""

_base_ = "fomm_vox.py"

critic_width = 64

del _base_.train.lr_factors
del _base_.evaluate.metrics.akd
model = dict(
    rasterizer=dict(
        type="rasterizers/gaussian",
        image_size=_base_.image_size,
        kernel="exponential",
        variance=0.02,
        grid="corners",
    ),
    image_critic=dict(
        type="critics/feature_patch",
        widths=(critic_width, 2 * critic_width, 4 * critic_width, 8 * critic_width),
        num_landmarks=_base_.num_landmarks,
    ),
)
losses = dict(
    adversarial=dict(type="losses/adversarial", scores="image_critic", weight=1.0),
    features=dict(type="losses/feature_matching", weights=(10, 10, 10, 10)),
    critic=dict(type="losses/critic", scores="image_critic", weight=2.0),
)
train = dict(iterations=166_000, batch_size=18, total_batch_size=36)
