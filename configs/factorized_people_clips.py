"""factorized-people goes on learning its body parts from your own clips; CPU is enough.

No paper. It draws each frame from another one of its clip, and learns from the difference and from
the masks of the prepared set. It needs no labels, and keeps its joints as they are.
Expects data/video, a set from keypoint-zoo prepare video; name another with --data PATH.
It downloads DINOv2-small and ResNet-18 once (135 MB). Hardware: one CPU core for five minutes.
"""

_base_ = "factorized_people.py"

model = dict(part_encoder=dict(train_summary=False))
losses = dict(
    _delete_=True,
    pixel=dict(type="losses/pixel"),
    mask=dict(type="losses/foreground_mask", weight=0.1, target="finder_mask"),
)
data = dict(
    _delete_=True,
    train=dict(
        type="datasets/frames", root="data/video", image_size=_base_.image_size, pair_range=(3, 30)
    ),
    train_size=200,
    views=1,
)
train = dict(
    init=dict(
        encoder="factorized-people",
        part_encoder="factorized-people",
        instance_detector="factorized-people",
    ),
    iterations=200,
    batch_size=2,
    lr=1e-4,
    muon=None,
    amp=False,
    lr_factors=((0, 0.05), (20, 1.0), (100, 1.0), (200, 0.02)),
    log_every=20,
    panels_every=100,
)
evaluate = dict(_delete_=True)
