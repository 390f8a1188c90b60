"""The 68 points of faces in whole pictures, learned by KeypointGAN without a labelled picture.

This recipe joins keypointgan_faces_crops.py, which says what differs from the paper, and
face_finder.py. The paper's decoder paints a small picture; here the points move the picture's own
pixels. keypointgan_faces_small.py trains the paper's design on your own faces.
Expects data/fairface, which data_command writes before it trains this config.
"""

_base_ = ["keypointgan_faces_crops.py", "_base_/head_finder.py"]

data_command = "python tools/zoo/make_entry.py keypointgan-faces RECORDINGS --work ."
tuning = "keypointgan_faces_tuning"  # for other pictures, which have no boxes for a finder

model = dict(
    _delete_=True,
    type="pipelines/heads",
    image_pipeline=_base_.model,
    image_size=_base_.image_size,
    motion=dict(type="motions/landmark_spline", openings=((60, 61, 62, 63, 64, 65, 66, 67),)),
    tta_flip_pairs=(
        *((0, 16), (1, 15), (2, 14), (3, 13), (4, 12), (5, 11), (6, 10), (7, 9)),  # jaw
        *((17, 26), (18, 25), (19, 24), (20, 23), (21, 22)),  # eyebrows
        *((31, 35), (32, 34), (36, 45), (37, 44), (38, 43), (39, 42), (40, 47), (41, 46)),
        *((48, 54), (49, 53), (50, 52), (59, 55), (58, 56), (60, 64), (61, 63), (67, 65)),
    ),
    instance_detector=dict(**_base_.head_finder, noun="face", margin=1.25),
    predict_thresholds=dict(min_expected_score=0.5),  # below it, the finder has seen no head
)
train = dict(
    _delete_=True,
    init=dict(
        image_pipeline="keypointgan_faces_crops:pipeline", instance_detector="face_finder:detector"
    ),
)
evaluate = dict(max_items=64)
del _base_.head_finder
