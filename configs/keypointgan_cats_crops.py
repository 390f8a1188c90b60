"""The network of keypointgan-cats: keypointgan_faces_crops.py on Oxford's cats, with AwA's poses.

Paper: Jakab et al., Self-supervised Learning of Interpretable Keypoints from Unlabelled Videos,
CVPR 2020, figure 8; keypointgan_cathead.py has its own networks. No picture is labelled in
training. The base lists what differs from the paper. Nine points need no principal components.
Expects data/oxford_cats, which this command writes before it trains this config:
python tools/zoo/make_entry.py keypointgan-cats RECORDINGS
It downloads DINOv2-small once (88 MB, Apache-2.0). Hardware: one CPU core for a quarter of an hour.
"""

_base_ = "keypointgan_faces_crops.py"

num_landmarks = 9
num_maps = 17
root = "data/oxford_cats"
eyes = (0, 1)
edges = ((0, 1), (0, 2), (1, 2), (3, 4), (4, 5), (5, 6), (6, 7), (7, 8))

model = dict(
    encoder=dict(num_landmarks=num_landmarks),
    bottleneck=dict(num_landmarks=num_landmarks, spread=2.0, modes=0),
    rasterizer=dict(edges=edges, sigma=0.1),
    decoder=dict(num_landmarks=num_maps),
    prior=dict(critic=dict(in_channels=2 * num_landmarks, noise=0.04)),
)
data = dict(
    train=dict(root=root + "/train"),
    prior=dict(
        source=root + "/poses.csv",
        edges=edges,
        flip_pairs=((0, 1), (3, 8), (4, 7), (5, 6)),
        mirror=True,
    ),
    val=dict(root=root + "/val", annotations=root + "/val.csv"),
    test=dict(root=root + "/test", annotations=root + "/test.csv"),
)
train = dict(iterations=1500, lr_factors=((0, 0.04), (100, 1.0), (450, 1.0), (1500, 0.01)))
evaluate = dict(metrics=dict(direct=dict(eyes=eyes)))
