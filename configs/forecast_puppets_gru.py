"""Video prediction on generated puppets with the GRU of Monkey-Net in place of the LSTM.

Paper: Lee et al., Unsupervised landmark detection for video generation, section 4.2, which uses it
to predict 32 frames from one and reports no numbers. Here both it and the LSTM of
forecast_puppets.py see 10 frames.
No download; factorized_puppets.py is trained first if missing, then minutes on 2 CPU cores. The
test shows 10 frames of clips unseen in training and scores the 30 that follow.
"""

_base_ = "forecast_puppets.py"

model = dict(
    predictor=dict(
        _delete_=True, type="predictors/gru", num_landmarks=_base_.num_landmarks, width=1024
    )
)
