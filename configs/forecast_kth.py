"""Video prediction on KTH: an LSTM moves the landmarks of factorized_kth.py.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ICLR 2020 submission, section 4.3 and appendix D.
It shows curves of SSIM, PSNR and LPIPS to about frame 40 (figure 5) and prints no numbers.
Data: as in factorized_kth.py, which is trained first if missing.
The LSTM sees 10 frames and predicts 10 in training; the test shows 10 and scores the 30 after them,
in one window of each test clip of at least 40 frames. Not stated in the paper and chosen here: mean
squared error, Adam at 1e-3 and 20 000 iterations. Hardware: one GPU, minutes after the image model.
As the text: no code of this part was released.
"""

_base_ = "forecast_bair.py"

image_size = 128
critic_width = 64

del _base_.model.context
model = dict(
    image_pipeline=dict(
        rasterizer=dict(image_size=image_size),
        compositor=dict(mask_widths=(_base_.width // 2,)),
        image_critic=dict(type="critics/pix2pix", width=critic_width, scales=2),
    ),
    steps=10,
)
data = dict(
    train=dict(length=20, frame_dataset=dict(root="data/kth", image_size=image_size)),
    test=dict(length=40, frame_dataset=dict(root="data/kth", image_size=image_size)),
)
train = dict(init=dict(image_pipeline="factorized_kth:pipeline"))
