"""mocap_frames.py on Leeds Sports Pose: it learns from no label of a photograph.

Expects data/lsp, from keypoint-zoo prepare lsp, and 3D poses in data/mocap. The score is PCK at 0.2
of the torso, with left and right the person's own.
"""

_base_ = "mocap_frames.py"
data = dict(
    train=dict(unlabelled=dict(root="data/lsp", split="train")),
    test=dict(root="data/lsp", split="test"),
    optional=(),
)
evaluate = dict(metrics=dict(pck=dict(type="metrics/pck")))
