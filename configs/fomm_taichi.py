"""The first order motion model on Tai-Chi-HD.

Paper: Siarohin et al., First Order Motion Model for Image Animation, NeurIPS 2019: L1 0.063, AKD
6.862, MKR 0.036, AED 0.179 (recalled, not checked; all but L1 need other networks: see
fomm_taichi_akd_aed.py); the released checkpoint, trained 1.5 times as long, is better.
Data: keypoint-zoo prepare taichi --raw FOLDER makes data/taichi from an mp4 or a folder of frames
per chunk, called <video>#<start>#<end>.mp4; one item per video.
Iterations: 100 epochs of 150 passes over the videos, whose number we do not know; 100 000, as for
faces, is our choice.
Hardware: two GPUs for two to three days, according to the authors. The official batch of 30 is the
total over all GPUs. VGG19 is torchvision's.
Official checkpoint: keypoint-zoo pull fomm-taichi
Text differs: as listed in fomm_vox.py.
"""

_base_ = "fomm_vox.py"

del _base_.evaluate.metrics.akd  # its judge finds faces
data = dict(train=dict(root="data/taichi"), test=dict(root="data/taichi"))
train = dict(batch_size=15, total_batch_size=30)
