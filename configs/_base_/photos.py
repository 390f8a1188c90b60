"""The data, the optimizer and the scoring that the configs for cropped photographs share.

data/photos holds photographs of one kind of subject, each cropped around it. If data/labelled is a
prepared set with labels, a regression from the landmarks is fitted on one half of its labelled
images and scored on the other. With other photographs than data/photos, name that set too, in
data.fit.root and data.test.root.

Unlike most of their papers, all these configs find 30 landmarks and mirror half of the images. All
but Thewlis's weight their pixels by a Gaussian around the centre, whose standard deviation is
weight_deviation. At 0.35, a pixel halfway to the edge counts a third, and one at the edge hardly at
all. Raise it for a subject that fills its image.
"""

image_size = 64

data = dict(
    train=dict(type="datasets/frames", root="data/photos", image_size=image_size, pair="same"),
    fit=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        pair="same",
        labelled_only=True,
        fold=(0, 2),
    ),
    test=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        pair="same",
        labelled_only=True,
        fold=(1, 2),
    ),
    optional=("fit", "test"),
)
train = dict(
    batch_size=8, lr=5e-3, betas=(0.9, 0.99), muon=3.0, panels_every=1000, checkpoint_every=500
)
evaluate = dict(metrics=dict(regression=dict(type="metrics/regression", origin="corner")))
