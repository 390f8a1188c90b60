"""X2Face's warps, driven by landmarks that lie on the figure, on generated puppets; no download.

No paper has it: instead of a vector that X2Face's own encoder learns, motions/x2face gets the
landmarks of factorized_puppets.py, which is trained first if missing. Ten minutes on a CPU.
"""

_base_ = "x2face_puppets.py"

num_landmarks = 16

model = dict(
    encoder=dict(
        _delete_=True,
        type="encoders/anchored",
        num_landmarks=num_landmarks,
        encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=_base_.width),
    ),
    bottleneck=dict(
        _delete_=True,
        type="bottlenecks/gaussian",
        covariance="fixed",
        variance=0.0025,
        temperature=0.33,
    ),
    motion=dict(num_landmarks=num_landmarks),
)
train = dict(init=dict(encoder="factorized_puppets"), groups=dict(detector=dict(lr=1e-4)))
