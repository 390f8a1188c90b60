"""Nine points of cats' heads in whole pictures, learned by KeypointGAN without a labelled picture.

This recipe joins keypointgan_cats_crops.py and cat_finder.py, as keypointgan_faces.py does its two.
Expects data/oxford_cats, which data_command writes before it trains this config.
"""

_base_ = ["keypointgan_cats_crops.py", "_base_/head_finder.py"]

data_command = "python tools/zoo/make_entry.py keypointgan-cats RECORDINGS --work ."
tuning = "keypointgan_cats_tuning"  # for other pictures, which have no boxes for a finder

model = dict(
    _delete_=True,
    type="pipelines/heads",
    image_pipeline=_base_.model,
    image_size=_base_.image_size,
    motion=dict(type="motions/landmark_spline"),
    tta_flip_pairs=_base_.data.prior.flip_pairs,
    instance_detector=dict(**_base_.head_finder, noun="cat", margin=1.25),
    predict_thresholds=dict(min_expected_score=0.5),  # below it, the finder has seen no head
)
train = dict(
    _delete_=True,
    init=dict(
        image_pipeline="keypointgan_cats_crops:pipeline", instance_detector="cat_finder:detector"
    ),
)
evaluate = dict(max_items=64)
del _base_.head_finder
