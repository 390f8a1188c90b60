"""autolink_deepfashion of 0.7.0, by which its packages are checked and scored. Do not train it."""

_base_ = "autolink_taichi.py"

num_landmarks = 16

model = dict(
    encoder=dict(num_landmarks=num_landmarks), rasterizer=dict(num_landmarks=num_landmarks)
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
