"""Video prediction on BAIR robot pushing: an LSTM moves the landmarks of factorized_bair.py.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ICLR 2020 submission, appendix F.
It shows curves of LPIPS, SSIM and PSNR (figure 11) and prints no numbers.
Data: as in factorized_bair.py, which is trained first if missing.
The LSTM is trained on 10 frames without ever reading its own predictions; the test shows 2 frames
and scores the 28 after them. Not stated in the paper and chosen here: mean squared error, Adam at
1e-3 and 20 000 iterations. Hardware: one GPU, minutes after the image model and its landmarks.
As the text: no code of this part was released.
"""

image_size = 64
num_landmarks = 40
width = 64

model = dict(
    type="pipelines/forecast",
    image_pipeline=dict(
        type="pipelines/reconstruction",
        encoder=dict(
            type="encoders/unet",
            num_landmarks=num_landmarks,
            stem_width=6,
            widths=(8 * width, 4 * width, 2 * width),
        ),
        bottleneck=dict(type="bottlenecks/gaussian", covariance="fitted", grid="left_edge"),
        rasterizer=dict(type="rasterizers/gaussian", image_size=image_size, grid="left_edge"),
        appearance_encoder=dict(
            type="encoders/part_appearance",
            num_landmarks=num_landmarks,
            features=24,
            out_channels=32,
            widths=(width,),
            reduction="mean",
        ),
        decoder=dict(
            type="decoders/spade",
            num_landmarks=num_landmarks,
            appearance_channels=32,
            width=width,
            hidden=2 * width,
        ),
        compositor=dict(
            type="compositors/mask_blend",
            num_landmarks=num_landmarks,
            stem_width=width // 2,
            mask_widths=(width // 2, width // 2, width // 2),
            background_widths=(width // 2, width, 2 * width),
        ),
    ),
    predictor=dict(type="predictors/lstm", num_landmarks=num_landmarks, width=256, depth=3),
    train_context=10,
    steps=0,
    context=2,
)
losses = dict(state=dict(type="losses/state"))
data = dict(
    train=dict(
        type="datasets/clips",
        length=10,
        frame_dataset=dict(
            type="datasets/frames", root="data/bair", split="train", image_size=image_size
        ),
    ),
    test=dict(
        type="datasets/clips",
        length=30,
        frame_dataset=dict(
            type="datasets/frames", root="data/bair", split="test", image_size=image_size
        ),
    ),
    workers=8,
)
train = dict(
    init=dict(image_pipeline="factorized_bair:pipeline"),
    iterations=20_000,
    batch_size=32,
    total_batch_size=32,
    lr=1e-3,
    clip=1.0,
    lr_factors=((10_000, 1.0), (20_000, 0.02)),
)
evaluate = dict(
    metrics=dict(
        psnr=dict(type="metrics/psnr"),
        ssim=dict(type="metrics/ssim"),
        lpips=dict(type="metrics/lpips"),
        state=dict(type="metrics/state_error"),
    ),
    crop="none",
    batch_size=8,
)
