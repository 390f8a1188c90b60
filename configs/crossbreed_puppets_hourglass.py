"""The factorized model with a stacked hourglass as its pose encoder, on generated puppets.

No paper has it: the detector of hourglass_puppets.py, which learns from annotation there, learns
without any in place of the encoder of factorized_puppets.py. No download; twelve minutes on a CPU.
"""

_base_ = "factorized_puppets.py"

model = dict(
    encoder=dict(encoder=dict(type="encoders/stacked_hourglass", stacks=1, width=32, stride=2)),
    appearance_encoder=dict(features=32),
)
