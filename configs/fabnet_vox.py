"""FAb-Net on VoxCeleb faces: a vector that says how to move one frame to another.

Paper: Wiles et al., Self-supervised learning of a facial attribute embedding from video, BMVC 2018.
KeypointGAN's table 3 prints 5.71 % of the eye distance on 300-W, after a linear map from the vector
to 68 points.
Data: keypoint-zoo prepare vox --raw FOLDER makes data/vox, as described in fomm_vox.py; 300-W for
the score in data/ibug_300w, as in keypointgan_300w.py.
Widths, batch size, learning rate and iterations are our choice. Hardware: one GPU.
Text differs: (recalled, no copy at hand) several sources with confidences, and harder and harder
pairs (here one source, and random pairs); the vector has any 256 values (here the coordinates of
128 points in the image).
"""

image_size = 256
num_landmarks = 128
width = 32

model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(
        type="encoders/embedding", out_channels=8 * width, image_size=image_size, width=width
    ),
    bottleneck=dict(
        type="bottlenecks/coordinates", num_landmarks=num_landmarks, in_channels=8 * width
    ),
    motion=dict(
        type="motions/fabnet", num_landmarks=num_landmarks, image_size=image_size, width=width
    ),
    decoder=dict(type="decoders/moved"),
)
losses = dict(pixel=dict(type="losses/pixel"))
data = dict(
    train=dict(
        type="datasets/frames",
        root="data/vox",
        split="train",
        pair="random",
        image_size=image_size,
        id_sampling=True,
    ),
    fit=dict(
        type="datasets/frames",
        root="data/ibug_300w",
        split="train",
        pair="same",
        image_size=image_size,
    ),
    test=dict(
        type="datasets/frames",
        root="data/ibug_300w",
        split=("common", "challenging"),
        image_size=image_size,
        pair="same",
    ),
    workers=8,
)
train = dict(
    iterations=200_000,
    batch_size=32,
    total_batch_size=32,
    lr=1e-4,
    betas=(0.5, 0.999),
    checkpoint_every=5000,
)
evaluate = dict(
    metrics=dict(
        fitted=dict(type="metrics/regression", normaliser="eyes", eyes=(36, 45), intercept=True)
    ),
    crop="gt",
)
