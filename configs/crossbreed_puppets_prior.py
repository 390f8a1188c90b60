"""SVG-LP's random future for the factorized model's landmarks, on generated puppets.

No paper has it: predictors/learned_prior, which continues the vectors of whole frames in
svg_puppets.py, continues the landmarks of factorized_puppets.py, which is trained first if missing.
No download; minutes on a CPU.
The test shows 10 frames of clips unseen in training and scores the 30 that follow.
"""

_base_ = "forecast_puppets.py"

model = dict(
    predictor=dict(
        _delete_=True, type="predictors/learned_prior", num_landmarks=_base_.num_landmarks, latent=8
    ),
    train_context=20,
    steps=0,
    context=10,
)
losses = dict(divergence=dict(type="losses/divergence", weight=1e-6))
