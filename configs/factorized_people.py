"""Finds a person's joints, mask and background, and draws that person in other poses.

No paper has this design. It separates what Dundar, Shih et al. (ECCV 2020) do, but it moves the
picture's own pixels, and it is supervised: generated figures teach it the joints and the body
parts. people_joints.py is trained first, and the detector is that of named-person-v2.
Expects data/mocap/poses.npz, recorded poses in 3D; poses=None invents all poses instead.
It downloads DINOv2-small and ResNet-18 once (135 MB, Apache-2.0). Hardware: one CPU core for 45
minutes. This command trains it and publishes the entry:
python tools/zoo/make_entry.py factorized-people RECORDINGS
"""

image_size = 256
num_landmarks = 15  # the middle of the head follows from the body parts
num_figures = 500  # in each of the 14 shares of the data
poses = "data/mocap/poses.npz"
keypoint_names = (
    *("right_ankle", "right_knee", "right_hip", "left_hip", "left_knee", "left_ankle"),
    *("right_wrist", "right_elbow", "right_shoulder", "left_shoulder", "left_elbow", "left_wrist"),
    *("neck", "head_top", "head"),
)
flip_pairs = ((3, 2), (4, 1), (5, 0), (9, 8), (10, 7), (11, 6))
# An upright trunk, and arms that gesture in front of it or beside it.
gestures = (
    ("pelvis", ((0, 0), (0, 0), (-3, 3))),
    ("spine", ((-5, 8), (-12, 12), (-5, 5))),
    ("skull", ((-15, 15), (-30, 30), (-12, 12))),
    ("left_hip", ((-20, 0), (0, 0), (0, 8))),
    ("left_shoulder", ((-75, 15), (-95, 45), (0, 50))),
    ("left_elbow", ((-170, -45), (0, 0), (0, 0))),
    ("left_wrist", ((-40, 40), (-110, 110), (-55, 55))),
)
# Arms that are turned inward, so that the hands meet, or rest before the hips.
close_gestures = (
    ("pelvis", ((0, 0), (0, 0), (-3, 3))),
    ("spine", ((-5, 8), (-12, 12), (-5, 5))),
    ("skull", ((-15, 15), (-30, 30), (-12, 12))),
    ("left_hip", ((-20, 0), (0, 0), (0, 8))),
    ("left_shoulder", ((-45, 10), (-110, -25), (0, 65))),
    ("left_elbow", ((-165, -25), (0, 0), (0, 0))),
    ("left_wrist", ((-40, 40), (-110, 110), (-55, 55))),
)
waist_up = ("head_top", "pelvis")
tuning = "factorized_people_clips"  # what goes on training the bundled model

model = dict(
    type="pipelines/articulated",
    encoder=dict(
        type="encoders/fusion",
        backbone=dict(type="encoders/pretrained", layers=(5, 8, 11)),
        num_landmarks=14,
        attention_layers=2,
    ),
    bottleneck=dict(type="bottlenecks/peak", radius=0.1),
    part_encoder=dict(type="encoders/body_parts", features=1152),
    motion=dict(type="motions/body_parts"),
    decoder=dict(type="decoders/cutouts"),
    compositor=dict(type="compositors/inpaint", margin=2, texture=True),
    instance_detector=dict(
        type="detectors/centernet",
        encoder=dict(
            type="encoders/pretrained_unet",
            num_landmarks=2,
            layers=(2, 3, 4),
            widths=(32, 64, 64),
            attention_layers=0,
            frozen_share=1.0,
        ),
        input_side=96.0,
        crop_sides=(80.0, 200.0, 500.0),
        single=False,
        resolves_contacts=True,
        any_size=True,
    ),
    image_size=image_size,
    calibration=(1.199, 0.4, -0.537),  # that of named-person-v2
    min_mean_score=0.4,  # a person from the waist up has 9 of the 15 joints
    edges=(
        *((1, 0), (2, 1), (12, 2), (12, 3), (3, 4), (4, 5)),
        *((7, 6), (8, 7), (12, 8), (12, 9), (9, 10), (10, 11), (12, 14), (14, 13)),
    ),
    predict_thresholds=dict(  # named_person.py and named_person_v2.py give the reasons
        min_keypoint_score=0.001,  # leaves out the joints that lie outside the picture
        min_expected_score=0.12,
        min_instance_score=0.15,
        min_presence=0.15,
        high_instance_score=0.35,
        fallback_score_ratio=1.0,
        min_relative_score=0.6,
        same_crop_distance=0.1,
        max_worse_zooms=1,
        zooms=(0.35, 0.6, 1.7, 2.8),
        smaller_zooms=(0.2,),
        larger_zooms=(4.7, 8.0),
        measured_zoom_ratio=0.8,
        flow_interval=8,
        zoom_frame_interval=32,
        clear_zoom_score=0.68,
    ),
)
losses = dict(parts=dict(type="losses/body_parts"))
data = dict(
    train=dict(
        type="datasets/body_parts",
        figures=[
            dict(
                type="datasets/figures",
                image_size=image_size,
                clips=3 * num_figures,
                poses=poses,
                plain=0.15,
                seed=11,
            ),
            dict(
                type="datasets/figures",
                image_size=image_size,
                clips=3 * num_figures,
                skeleton="varied_person",
                poses=poses,
                azimuth=45.0,
                lying=0.15,
                plain=0.15,
                seed=12,
            ),
            dict(
                type="datasets/figures",
                image_size=image_size,
                clips=2 * num_figures,
                skeleton="varied_person",
                poses=poses,
                framed=waist_up,
                figure_size=(0.45, 0.9),
                plain=0.2,
                seed=13,
            ),
            dict(
                type="datasets/figures",
                image_size=image_size,
                clips=2 * num_figures,
                skeleton="varied_person",
                limits=gestures,
                view="studio",
                framed=waist_up,
                figure_size=(0.55, 0.95),
                figures=(1, 1),
                plain=0.5,
                seed=14,
            ),
            dict(
                type="datasets/figures",
                image_size=image_size,
                clips=2 * num_figures,
                skeleton="person",
                limits=gestures,
                view="studio",
                framed=waist_up,
                figure_size=(0.55, 0.95),
                figures=(1, 1),
                plain=0.5,
                seed=15,
            ),
            dict(
                type="datasets/figures",
                image_size=image_size,
                clips=2 * num_figures,
                skeleton="varied_person",
                limits=close_gestures,
                view="studio",
                framed=waist_up,
                figure_size=(0.55, 0.95),
                figures=(1, 1),
                plain=0.5,
                seed=16,
            ),
        ],
    ),
    test=dict(  # pairs of frames, between which a figure gestures
        type="datasets/figures",
        image_size=image_size,
        split="test",
        clips=60,
        frames_per_clip=21,
        skeleton="varied_person",
        limits=gestures,
        view="studio",
        figures=(1, 1),
    ),
    annotated=True,
    views=1,  # so that the features of DINOv2 are cached
)
train = dict(
    init=dict(encoder="people_joints", instance_detector="named-person-v2"),
    iterations=4500,
    batch_size=8,
    lr=0.004,
    muon=4.0,
    betas=(0.9, 0.99),
    amp=True,
    lr_factors=((0, 0.02), (50, 1.0), (1500, 1.0), (4500, 0.01)),
    log_every=250,
    panels_every=0,
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), max_items=120)
