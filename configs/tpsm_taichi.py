"""The thin-plate spline motion model on Tai-Chi-HD.

Paper: Zhao and Zhang, Thin-Plate Spline Motion Model for Image Animation, CVPR 2022: L1 0.045,
AKD 4.57, MKR 0.018, AED 0.151 (recalled, not checked; all but L1 need other networks:
metrics/keypoint_distance, metrics/embedding_distance).
Data: keypoint-zoo prepare taichi --raw FOLDER makes data/taichi from an mp4 or a folder of frames
per chunk, called <video>#<start>#<end>.mp4; one item per video.
Iterations: 100 epochs; 100 000, as for the first order motion model, is our choice, and an epoch
1000 of them.
Hardware: a GPU. The official batch of 28 is the total over all GPUs.
VGG19 is torchvision's.
Official checkpoint: keypoint-zoo convert tpsm taichi.pth.tar --install tpsm-taichi
Text differs: as listed in tpsm_vox.py.
"""

_base_ = "tpsm_vox.py"

del _base_.model.motion.dropout_start
model = dict(motion=dict(dropout=0.7, dropout_warmup=10_000))
data = dict(train=dict(root="data/taichi"), test=dict(root="data/taichi"))
