"""A train.teacher of landmarks without names, on frozen DINOv2 features.

No paper. It is discovery_frames.py on fewer and smaller frames, and is not scored. A config that
names it gives it its frames and its number of landmarks. It downloads DINOv2-small once (88 MB,
Apache-2.0).
Expects data/video if it is trained alone. Hardware: one CPU core for about seven minutes.
"""

_base_ = "discovery_frames.py"

image_size = 128
model = dict(
    encoder=dict(encoder=dict(input_size=140)), rasterizer=dict(image_size=image_size, map_size=10)
)
data = dict(train=dict(image_size=image_size), train_size=600, fit=None, test=None, optional=())
train = dict(
    iterations=800,
    lr_factors=((0, 0.04), (80, 1.0), (200, 1.0), (800, 0.01)),
    measure_images=False,
)
evaluate = dict(_delete_=True)
