"""Stochastic video generation with a learned prior (SVG-LP) on KTH.

Paper: Denton and Fergus, Stochastic Video Generation with a Learned Prior, ICML 2018, which shows
curves of SSIM and PSNR, the best of 100 futures: --cfg-options model.samples=99 scores as many.
Data: keypoint-zoo prepare kth --raw FOLDER --set test_persons=21-25 makes data/kth with the
paper's test persons. A set that was made for factorized_kth.py tests on 17 to 25 instead.
It learns from 20 frames; the test shows 10 and scores the 30 after them.
Recalled: 128-dimensional vectors, 24 latent dimensions, LSTMs of 256 channels, a beta of 1e-6, Adam
at 0.002. 180 000 iterations of 16 clips are our choice. Hardware: one GPU.
Text differs: (recalled, no copy at hand) VGGs as encoder and decoder (here strided convolutions,
which it has for digits); the LSTM returns the next vector (here its change).
"""

_base_ = "svg_bair.py"

context = 10

model = dict(context=context, predictor=dict(train_context=context, predictor=dict(latent=24)))
losses = dict(divergence=dict(weight=1e-6))
data = dict(
    train=dict(length=20, frame_dataset=dict(root="data/kth")),
    test=dict(length=40, frame_dataset=dict(root="data/kth")),
)
