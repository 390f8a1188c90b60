"""X2Face on VoxCeleb faces: its first stage, which learns from pixels alone.

Paper: Wiles et al., X2Face: A network for controlling face generation by using images, audio, and
pose codes, ECCV 2018. On VoxCeleb, Lee et al. print L1 0.078, AKD 7.687 and AED 0.045, a misprint
of 0.405.
Data: keypoint-zoo prepare vox --raw FOLDER makes data/vox, as described in fomm_vox.py.
The networks have the layers of the official code (MIT). Batch size, learning rate and iterations
are our choice. Hardware: one GPU.
Text differs: (recalled, no copy at hand) a second stage matches features of a face recogniser (left
out); several sources are mixed (here one); the driving vector has any values (here the coordinates
of 64 points in the image).
"""

image_size = 256
num_landmarks = 64
width = 64

model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(
        type="encoders/embedding",
        out_channels=2 * num_landmarks,
        image_size=image_size,
        width=width,
    ),
    bottleneck=dict(
        type="bottlenecks/coordinates", num_landmarks=num_landmarks, in_channels=2 * num_landmarks
    ),
    motion=dict(
        type="motions/x2face", num_landmarks=num_landmarks, image_size=image_size, width=width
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
    test=dict(
        type="datasets/frames", root="data/vox", split="test", image_size=image_size, pair="first"
    ),
    workers=8,
)
train = dict(
    iterations=200_000,
    batch_size=16,
    total_batch_size=16,
    lr=1e-4,
    betas=(0.5, 0.999),
    checkpoint_every=5000,
)
evaluate = dict(
    metrics=dict(
        l1=dict(type="metrics/l1"),
        # It downloads DINOv2. The papers' judge finds the same 68 points, but is another network.
        akd=dict(type="metrics/keypoint_distance", judge="keypointgan-faces"),
    ),
    crop="none",
)
