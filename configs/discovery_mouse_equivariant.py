"""Landmarks that turn with a mouse, on DINOv2 features; teaches distilled_mouse_equivariant.py.

No paper. This is discovery_frames.py with rotation=180, on crops from the first half of Tracktor's
example video, without labels. A regressor from landmarks to four model-labelled points is fitted on
that half and scored on the second. Expects data/mouse_arena, as distilled_mouse_equivariant.py
says. It downloads DINOv2-small once (88 MB, Apache-2.0).
"""

_base_ = "discovery_mouse.py"

num_landmarks = 6
rotation = 180.0  # degrees by which the second view is rotated to either side

model = dict(encoder=dict(num_landmarks=num_landmarks), decoder=dict(num_landmarks=num_landmarks))
losses = dict(
    concentration=dict(weight=0.05 / num_landmarks),
    equivariance=dict(type="losses/equivariance_points", weight=1.0),
)
data = dict(
    train_size=400,
    transforms=[
        dict(
            type="transforms/second_view",
            driving_warp=dict(type="warps/similarity", rotation=rotation, scale=0.12, shift=0.18),
        ),
    ],
)
train = dict(
    iterations=600,
    batch_size=8,
    lr_factors=((0, 0.04), (60, 1.0), (150, 1.0), (600, 0.01)),
    panels_every=300,
    checkpoint_every=300,
)
