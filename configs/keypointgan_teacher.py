"""A train.teacher of named keypoints, on frozen DINOv2 features and from unpaired poses.

No paper has this design. It is keypointgan_frames.py on fewer and smaller frames, and is not
scored. A config that names it gives it its clips and its poses. It downloads DINOv2-small once
(88 MB, Apache-2.0).
Expects data/video and data/poses if it is trained alone. Hardware: one CPU core for about seven
minutes.
"""

_base_ = "keypointgan_frames.py"

image_size = 128
edges = ()
model = dict(
    encoder=dict(encoder=dict(input_size=140)),
    rasterizer=dict(edges=edges, image_size=image_size, map_size=10),
    prior=dict(image_size=image_size),
)
data = dict(
    # At rest, limbs are often out of sight. The model could satisfy the critic by inventing them
    # in such frames, and then miss the real ones.
    train=dict(frame_dataset=dict(image_size=image_size), moving_share=0.5),
    train_size=600,
    # Without mirroring, the frames that it labels afterwards are those whose features are cached.
    transforms=[],
    prior=dict(mirror=False),
    test=None,
    optional=(),
)
train = dict(measure_images=False)
evaluate = dict(_delete_=True)
