"""The data and the finder of the configs that learn from whole photographs.

data/photos holds photographs of one kind of subject, at any place and size. The finder learns that
subject from them, and cuts the crops on which the model is trained and scored.
"""

image_size = 224

pictures = dict(type="datasets/frames", image_size=image_size, pair="same")
subject_finder = dict(
    type="detectors/common_subject", encoder=dict(type="encoders/pretrained", layers=(8, 11))
)
data = dict(
    finder="model",
    train=dict(root="data/photos", **pictures),
    train_size=400,
    views=1,
    fit=dict(root="data/labelled", labelled_only=True, fold=(0, 2), **pictures),
    test=dict(root="data/labelled", labelled_only=True, fold=(1, 2), **pictures),
    optional=("fit", "test"),
)
del pictures
