"""FAb-Net, small, on generated puppets; no download.

Paper: Wiles et al., Self-supervised learning of a facial attribute embedding from video, BMVC 2018.
It has no results on puppets. Ten minutes on a CPU; fabnet_vox.py has the published size.
"""

_base_ = "x2face_puppets.py"

model = dict(motion=dict(type="motions/fabnet"))
