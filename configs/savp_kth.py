"""Stochastic adversarial video prediction (SAVP) on KTH.

Paper: Lee et al., Stochastic Adversarial Video Prediction, arXiv 2018, which shows curves of the
best of 100 futures: --cfg-options model.samples=99 scores as many.
Data: keypoint-zoo prepare kth --raw FOLDER makes data/kth, as described in factorized_kth.py.
It learns from 20 frames; the test shows 10 and scores the 30 after them. Constants are those of the
official code (MIT); 300 000 iterations. Hardware: one GPU.
The deterministic variant: --cfg-options model.predictor.latent=0 model.samples=0
losses.divergence=None
Text differs: (recalled, no copy at hand) a second critic scores futures sampled from the posterior,
and its features are matched (here one critic, for futures drawn as at inference).
"""

_base_ = "savp_bair.py"

context = 10

model = dict(context=context, predictor=dict(latent=32, train_context=context))
losses = dict(divergence=dict(weight=0.01))
data = dict(
    train=dict(length=20, frame_dataset=dict(root="data/kth")),
    test=dict(length=40, frame_dataset=dict(root="data/kth")),
)
