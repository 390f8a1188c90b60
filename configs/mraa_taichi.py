"""Motion representations for articulated animation (MRAA) on Tai-Chi-HD.

Paper: Siarohin et al., Motion Representations for Articulated Animation, CVPR 2021: L1 0.047,
AKD 5.58, MKR 0.027, AED 0.152 (recalled, not checked; all but L1 need other networks:
metrics/keypoint_distance, metrics/embedding_distance).
Data: keypoint-zoo prepare taichi --raw FOLDER makes data/taichi from an mp4 or a folder of frames
per chunk, called <video>#<start>#<end>.mp4; one item per video.
Code differs: as listed in mraa_vox.py, with 150 pairs per video and epoch (here the schedule and
the batch of fomm_taichi.py). There is no converter.
Its landmarks are regions: landmarks.cov says how each is rotated and stretched. Animation copies
poses or follows them relative to a first frame; the paper's network that separates a region's shape
from its pose is not here.
Hardware: not known; a GPU. VGG19 is torchvision's.
Text differs: as listed in mraa_vox.py.
"""

_base_ = "mraa_vox.py"

model = dict(encoder=dict(padding=0))
data = dict(train=dict(root="data/taichi"), test=dict(root="data/taichi"))
train = dict(batch_size=30, total_batch_size=30)
