"""The network of factorized-faces: factorized_mafl.py on FairFace, whose weights may be shared.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020, table 2: 2.76 % of the eye distance on MAFL. The base lists what is
added to its method; here the mask's area also costs a little. It sees no face of CelebA, but for
the regression that scores its landmarks.
Expects data/fairface, which this command writes before it trains this config:
python tools/zoo/make_entry.py factorized-faces RECORDINGS
Hardware: one CPU core for half an hour. Its losses download ResNet-18 once (47 MB, Apache-2.0).
"""

_base_ = "factorized_mafl.py"

image_size = 80
root = "data/fairface/celeba"
face_box = (35, 77, 107, 107)  # of the scored faces, from the forehead to the chin
# the eyes, the nose and the mouth's corners; the brows, the cheeks and the chin
anchors = (
    *((-0.28, -0.3), (0.28, -0.3), (0.0, 0.02), (-0.24, 0.31), (0.24, 0.31)),
    *((-0.3, -0.58), (0.3, -0.58), (-0.5, 0.08), (0.5, 0.08), (0.0, 0.62)),
)

model = dict(
    encoder=dict(anchors=anchors, strength=8.0, final_strength=8.0),
    rasterizer=dict(image_size=image_size),
)
losses = dict(
    templates=dict(deviation=0.15),
    equivariance=dict(loss=dict(weight=10.0)),
    mask=dict(type="losses/delayed", start=800, loss=dict(type="losses/mask_area", weight=0.04)),
)
data = dict(
    train=dict(
        _delete_=True,
        type="datasets/frames",
        root="data/fairface/train",
        image_size=image_size,
        crop=(10, 10, 180, 180),
        pair="same",
    ),
    fit=dict(root=root, image_size=image_size, face_box=face_box),
    test=dict(root=root, image_size=image_size, face_box=face_box),
    val=dict(
        type="datasets/celeba",
        root=root,
        split="mafl_val",
        image_size=image_size,
        face_box=face_box,
    ),
)
train = dict(
    iterations=6000,
    lr_factors=((0, 0.04), (120, 1.0), (1500, 1.0), (6000, 0.01)),
    measure_images=False,
)
