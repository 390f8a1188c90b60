"""The recipe of keypoint-zoo fit for data without masks: named_ensemble, also for few labels.

No paper. named_ensemble.py lists the parts of the model. A recipe that lacks the variables below
gets these values. One label takes under four minutes on one core.
"""

_base_ = "named_ensemble.py"

# Fewer than four labels allow no test. They are propagated through their clips, and learned there.
propagation_frames = 48  # the most that get labels; up to three are skipped between two of them
propagation_layers = (11,)  # of the head's backbone, whose features find the points again
propagation_input_size = 336  # of that backbone
propagation_ratio = 0.33  # of the detector's and the first stage's iterations to their configs'
