"""AutoLink on DeepFashion.

Paper: He, Wandt and Rhodin, AutoLink: Self-supervised Learning of Human Skeletons and Object
Outlines by Linking Keypoints, NeurIPS 2022. Its score, the share of keypoints within 6 pixels,
needs annotations that the dataset does not have, so none is computed.
Data: the In-shop Clothes Retrieval Benchmark in data/deepfashion (Img/img/WOMEN/...), or the
flattened names of pose transfer; mmlab.ie.cuhk.edu.hk/projects/DeepFashion.html. Full-body
photographs, not mirrored.
16 landmarks and the thickness are our choice. Everything else as in autolink_celeba.py.
Hardware: one GPU, 16 GB or more; hours are not published.
Text differs: as listed in autolink_celeba.py.
"""

_base_ = "autolink_taichi.py"

num_landmarks = 16

model = dict(
    encoder=dict(num_landmarks=num_landmarks),
    rasterizer=dict(num_landmarks=num_landmarks, thickness=1e-3),
)
data = dict(
    train=dict(
        _delete_=True,
        type="datasets/deepfashion",
        root="data/deepfashion",
        image_size=_base_.image_size,
        views=("full",),
    ),
    test=dict(
        _delete_=True,
        type="datasets/deepfashion",
        root="data/deepfashion",
        image_size=_base_.image_size,
        split="test",
        views=("full",),
    ),
    transforms=[
        dict(type="transforms/mask_patches", input_key="driving", cells=16, mask_ratio=0.8)
    ],
)
