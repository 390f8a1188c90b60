"""The data and the score of "Every method on one task" in docs/results/papers.md, for ``--data``.

It expects clips in ``train``, and labelled frames in ``fit`` and ``test``, each with its CSV file.
These frames have 192 pixels, so a radius of 9 there equals 6 pixels at a size of 128.
"""

# ruff: noqa: C408  # written as the configs are

image_size = 64
frames = dict(type="datasets/frames", image_size=image_size)
data = dict(
    train=dict(
        type="datasets/flow_pairs",
        frame_dataset=dict(frames, root="train", pair_range=(1, 30), scene=True),
        gaps=(2, 4, 8),
        flow="dis",
    ),
    prior=dict(type="datasets/poses", source="fit.csv", size=(192, 192)),
    fit=dict(frames, root="fit", annotations="fit.csv", pair="same"),
    test=dict(frames, root="test", annotations="test.csv", pair="same"),
)
share = dict(type="metrics/regression", intercept=True, penalty=0.12, radius_px=9)
evaluate = dict(metrics=dict(joints=share, wrists=dict(share, keypoints=(1, 2))))
del frames, share
